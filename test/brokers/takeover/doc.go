// Package takeover tests workers that take a subscription over from another program, on real
// brokers. The package test/thirdparty/sarama moves a service of sarama, and uses the same [Site].
package takeover
