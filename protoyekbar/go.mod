module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270104162431-6951cafe89a9
	google.golang.org/protobuf v1.36.12
)
