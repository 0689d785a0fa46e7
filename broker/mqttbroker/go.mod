module github.com/yekbar-go/yekbar/broker/mqttbroker

go 1.27.0

require (
	github.com/eclipse/paho.golang v0.24.0
	github.com/yekbar-go/yekbar v0.0.0-20270110124008-4df5162352e4
	golang.org/x/net v0.65.0
)

require github.com/gorilla/websocket v1.5.3 // indirect
