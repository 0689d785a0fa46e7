module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270102221233-7e21826e7720
	google.golang.org/protobuf v1.36.12
)
