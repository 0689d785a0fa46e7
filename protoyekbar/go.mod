module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270103084929-733f5955477d
	google.golang.org/protobuf v1.36.12
)
