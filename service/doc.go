// Package service puts the parts of one process together, and runs all that it has made.
//
//	app := service.New(store, service.Config{Observer: telemetry})
//	from := service.OpenSource(ctx, app, natsbroker.OpenSource, sourceURL)
//	to := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, serverURL)
//	s := shop{box: app.Outbox(to, outbox.Config{}, outbox.RelayConfig{})}
//	app.Consume("inventory", from, yekbar.JSON(s.takeStock), yekbar.Config{}, worker.Config{})
//	mux.Handle("POST /orders", app.Keyed("shop", s.placeOrder, httpkey.Config{Caller: user}))
//	app.Serve(&http.Server{Addr: ":8080", Handler: mux, ReadTimeout: 10 * time.Second})
//	return app.Run(ctx)
//
// It adds no guarantee and hides no option: each method calls the constructor of its part,
// with that part's whole configuration.
//
// The methods return no errors. [Service.Run] returns all of them together, before anything
// starts. A part that could not be made is nil, so use the parts only in handlers, or
// after [Service.Err] has returned nil.
//
// examples/shop in the repository is a whole service, with its test.
package service
