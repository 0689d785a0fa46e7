module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270101155839-b93c6f4de88a
	google.golang.org/protobuf v1.36.12
)
