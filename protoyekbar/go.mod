module github.com/yekbar-go/yekbar/protoyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270109185545-9dafd0dac064
	google.golang.org/protobuf v1.36.12
)
