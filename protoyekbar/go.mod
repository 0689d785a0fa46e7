module github.com/yekbar-go/yekbar/protoyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270108064101-35b775bc0d5a
	google.golang.org/protobuf v1.36.12
)
