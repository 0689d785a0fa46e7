module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270104232900-f3bfaf23b52b
	google.golang.org/protobuf v1.36.12
)
