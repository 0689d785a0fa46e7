module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270101005244-4ca59c0033f7
	google.golang.org/protobuf v1.36.12
)
