module github.com/yekbar-go/yekbar/broker/kafkabroker

go 1.27.0

require (
	github.com/klauspost/compress v1.21.1
	github.com/twmb/franz-go v1.22.6
	github.com/twmb/franz-go/pkg/kadm v1.20.1
	github.com/twmb/franz-go/pkg/kmsg v1.15.3
	github.com/yekbar-go/yekbar v0.0.0-20270110124008-4df5162352e4
)

require github.com/pierrec/lz4/v4 v4.2.1 // indirect
