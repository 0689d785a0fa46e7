module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270102142000-cb49c35e38be
	google.golang.org/protobuf v1.36.12
)
