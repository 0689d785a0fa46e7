module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270104145251-399f02fce0ae
	google.golang.org/protobuf v1.36.12
)
