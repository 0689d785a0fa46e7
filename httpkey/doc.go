// Package httpkey makes HTTP requests with an Idempotency-Key header take effect
// once.
//
// A client that got no answer can't know whether its request was carried out. So
// it sends the request again, with the same key. A [Handler] stores the key and
// the answer in the database transaction that makes the change, and gives the
// stored answer to every repeat:
//
//	app := service.New(store)
//	mux.Handle("POST /orders", app.Keyed("shop", createOrder, httpkey.Config{Caller: user}))
//
//	func createOrder(w http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
//		_, err := tx.Exec(r.Context(), `INSERT INTO orders …`)
//		if err != nil {
//			return err // rolled back, answered 500
//		}
//		w.WriteHeader(http.StatusCreated) // committed
//		return nil
//	}
//
// A status below 400 commits the change. Any other status, an error and a panic
// roll it back, and the key can be used again.
//
// A key belongs to one caller, one HTTP method and one route. It stays known if a deploy
// widens the route's pattern. A narrower pattern starts without keys: a wider one may rightly
// stay beside it, so the Handler can't tell that it was replaced.
//
// [Handler.ServeHTTP] lists the answers that the Handler gives by itself.
//
// The service also deletes old keys. Without the package service, make the Handler with [New],
// and call [Handler.Run] to delete them.
//
// Only what the function writes through its transaction takes effect once. An
// e-mail or a call to another service can happen twice, unless the transaction plans
// it with the package effect.
//
// # What the function can't do
//
// An answer is sent only after COMMIT, so it is kept in memory until then. The
// function can't stream: its http.ResponseWriter has no Flush and no Hijack, and
// an http.ResponseController returns http.ErrNotSupported. Statuses from 100 to
// 199 are not sent, and trailers only for gRPC. So connect-go can serve unary calls and
// client streams. Its server streams, and the server of grpc-go, fail before they run.
// Control characters in an answer's headers become spaces. A repeat doesn't get the
// headers of one moment or connection, such as Set-Cookie, Date and Connection.
//
// # Middleware
//
// Put compression, CORS and authentication in front of the Handler. CORS must allow the
// header Idempotency-Key.
//
// The Handler compares the bytes that middleware leaves in r.Body. Middleware may wrap,
// decompress or replace the body. If it reads the body, for example to check a signature,
// it must put it back and set r.ContentLength. If bytes are missing, the answer is 500 and
// the log says why. Two cases can't be detected:
//
//   - Middleware read only the start, and the rest is behind a reader of its own. Only the
//     rest is compared. http.MaxBytesReader, io.NopCloser and otelhttp hide nothing.
//   - The body is empty, has no length, and is in a reader that doesn't show whether it was
//     read, such as a bytes.Buffer. The request is refused only if it has a Content-Type.
package httpkey
