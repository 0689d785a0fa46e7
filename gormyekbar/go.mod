module github.com/yekbar-go/yekbar/gormyekbar

go 1.27.0

require (
	github.com/yekbar-go/yekbar v0.0.0-20270110124008-4df5162352e4
	gorm.io/gorm v1.31.2
)

require (
	github.com/jinzhu/inflection v1.0.0 // indirect
	github.com/jinzhu/now v1.1.5 // indirect
	golang.org/x/text v0.20.0 // indirect
)
