module github.com/yekbar-go/yekbar/broker/kafkabroker

go 1.26.0

require (
	github.com/klauspost/compress v1.20.3
	github.com/twmb/franz-go v1.22.3
	github.com/twmb/franz-go/pkg/kadm v1.20.0
	github.com/twmb/franz-go/pkg/kmsg v1.15.1
	github.com/yekbar-go/yekbar v0.0.0-20270106151650-00d52e03da1f
)

require github.com/pierrec/lz4/v4 v4.1.33 // indirect
