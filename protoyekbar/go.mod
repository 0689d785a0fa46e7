module github.com/yekbar-go/yekbar/protoyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270108181024-203af5976ccd
	google.golang.org/protobuf v1.36.12
)
