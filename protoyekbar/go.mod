module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270105201245-0b86b558af64
	google.golang.org/protobuf v1.36.12
)
