module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270106072039-192c50b56d0e
	google.golang.org/protobuf v1.36.12
)
