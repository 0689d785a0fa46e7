module github.com/yekbar-go/yekbar/protoyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270107214839-4906ccb2db4b
	google.golang.org/protobuf v1.36.12
)
