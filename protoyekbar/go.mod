module github.com/yekbar-go/yekbar/protoyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270110124008-4df5162352e4
	google.golang.org/protobuf v1.36.12
)
