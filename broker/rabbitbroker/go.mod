module github.com/yekbar-go/yekbar/broker/rabbitbroker

go 1.27.0

require (
	github.com/rabbitmq/amqp091-go v1.17.0
	github.com/yekbar-go/yekbar v0.0.0-20270110124008-4df5162352e4
)
