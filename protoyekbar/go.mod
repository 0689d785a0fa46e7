module github.com/yekbar-go/yekbar/protoyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270109233352-2ae312a0be78
	google.golang.org/protobuf v1.36.12
)
