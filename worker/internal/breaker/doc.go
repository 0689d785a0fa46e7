// Package breaker is the worker's circuit breaker. It keeps the worker from trying all its messages
// while none of them can succeed.
//
// Each attempt calls [Breaker.Enter] before it runs, and reports its [Finding] to [Breaker.Leave].
// The breaker trips if the database is unavailable, or if the consumer has paused itself because
// every message fails.
//
// A tripped breaker lets one attempt at a time pass, with a pause before each. Such an attempt is a
// probe. The other attempts wait until the breaker resets. After an outage, any answer of the
// database resets it. After a self-pause, that takes the finding [Applied].
package breaker
