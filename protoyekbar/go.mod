module github.com/yekbar-go/yekbar/protoyekbar

go 1.25.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270102071919-b48a110df2a1
	google.golang.org/protobuf v1.36.12
)
