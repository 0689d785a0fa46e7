module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270104181030-170d7e0a589d
	google.golang.org/protobuf v1.36.12
)
