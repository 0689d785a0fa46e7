module github.com/yekbar-go/yekbar/protoyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270108174337-f1f0506354c3
	google.golang.org/protobuf v1.36.12
)
