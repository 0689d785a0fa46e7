// Package service puts the parts of one process together, and runs them. [Service.Consume] is the
// usual way to run a consumer:
//
//	app := service.New(store)
//	from := service.OpenSource(ctx, app, natsbroker.OpenSource, sourceURL)
//	app.Consume("inventory", from, yekbar.JSON(takeStock))
//	return app.Run(ctx)
//
// Each adapter's OpenSource describes its URL, such as
// "nats://localhost:4222/ORDERS/inventory?ensure=true". The package
// [github.com/yekbar-go/yekbar/worker] has the defaults for attempts, concurrency and shutdown.
//
// [Service.ConsumeBatches] and [Service.ConsumeStatements] take the other kinds of handler, and
// [Service.Worker] takes a consumer that you have made yourself. With [OpenSource], the service
// starts even while its broker is down. Use [Service.Source] instead if that should be an error.
//
// # Configurations
//
// To change a default, add a configuration to the call. Pass each kind at most once, as a value,
// in any order:
//
//	app.Consume("inventory", from, yekbar.JSON(takeStock), worker.Config{Concurrency: 4})
//
// Only Keyed and Console always need theirs, because it says who makes a request.
//
// # Further parts
//
// [Service.Outbox] publishes messages after COMMIT, and [Service.Effect] calls other systems.
// [Service.Timer] calls a handler after a delay. [Service.Keyed] makes HTTP requests take effect
// once. [Service.ServeProbes] answers health checks. Add all parts before Run:
//
//	to := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, serverURL)
//	s := shop{box: app.Outbox(to)}
//	mux.Handle("POST /orders", app.Keyed("shop", s.placeOrder, httpkey.Config{Caller: user}))
//	app.Serve(&http.Server{Addr: ":8080", Handler: mux, ReadTimeout: 10 * time.Second})
//
// A service adds no guarantee and hides no option: each method calls the constructor of its part,
// with that part's whole configuration.
//
// # Errors
//
// These methods return no errors. [Service.Run] returns all errors together, before anything
// starts. A part that could not be made is nil, so use the parts only in handlers, or
// after [Service.Err] has returned nil.
//
// examples/shop in the repository is a whole service, with its test.
package service
