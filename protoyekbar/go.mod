module github.com/yekbar-go/yekbar/protoyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270106151650-00d52e03da1f
	google.golang.org/protobuf v1.36.12
)
