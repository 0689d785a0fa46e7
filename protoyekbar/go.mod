module github.com/yekbar-go/yekbar/protoyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270108202756-0d13d59d7c85
	google.golang.org/protobuf v1.36.12
)
