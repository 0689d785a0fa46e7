// Package takeover tests workers that take a subscription over from another program, on real
// brokers. Its long tests move a service of sarama by docs/develop/moving-kafka.md.
package takeover
