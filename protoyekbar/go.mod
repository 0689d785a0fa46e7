module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20261231232008-6189a35314a5
	google.golang.org/protobuf v1.36.12
)
