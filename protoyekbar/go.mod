module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270104225425-5a283dd035b7
	google.golang.org/protobuf v1.36.12
)
