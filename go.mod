module github.com/yekbar-go/yekbar

go 1.27.0
