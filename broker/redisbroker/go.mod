module github.com/yekbar-go/yekbar/broker/redisbroker

go 1.27.0

require (
	github.com/redis/go-redis/v9 v9.24.1
	github.com/yekbar-go/yekbar v0.0.0-20270110124008-4df5162352e4
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	go.uber.org/atomic v1.12.0 // indirect
	golang.org/x/sys v0.50.0 // indirect
)
