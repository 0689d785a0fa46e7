package httpkey_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

type rpcText = wrapperspb.StringValue

// connectService stores each text under its name, and then fails if it is "bad".
func connectService(w http.ResponseWriter, r *http.Request, tx *memstore.Tx) error {
	place := func(text *rpcText) (*connect.Response[rpcText], error) {
		if err := tx.Insert(text.Value, nil); err != nil || text.Value == "bad" {
			return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("closed"))
		}
		response := connect.NewResponse(text)
		response.Trailer().Set("Order", "17")
		return response, nil
	}
	map[string]http.Handler{
		"/shop/Unary": connect.NewUnaryHandler(r.URL.Path, func(_ context.Context, r *connect.Request[rpcText]) (*connect.Response[rpcText], error) {
			return place(r.Msg)
		}),
		"/shop/ClientStream": connect.NewClientStreamHandler(r.URL.Path, func(_ context.Context, s *connect.ClientStream[rpcText]) (*connect.Response[rpcText], error) {
			s.Receive()
			return place(s.Msg())
		}),
		"/shop/ServerStream": connect.NewServerStreamHandler(r.URL.Path, func(_ context.Context, r *connect.Request[rpcText], _ *connect.ServerStream[rpcText]) error {
			_, err := place(r.Msg)
			return err
		}),
	}[r.URL.Path].ServeHTTP(w, r)
	return nil
}

// callConnect sends a text, which is also its key, and returns the trailers.
func callConnect(ctx context.Context, client *connect.Client[rpcText, rpcText], kind, text string) (_ http.Header, err error) {
	request := connect.NewRequest(wrapperspb.String(text))
	request.Header().Set("Idempotency-Key", text)
	var response *connect.Response[rpcText]
	switch kind {
	case "Unary":
		response, err = client.CallUnary(ctx, request)
	case "ClientStream":
		s := client.CallClientStream(ctx)
		s.RequestHeader().Set("Idempotency-Key", text)
		_ = s.Send(request.Msg) // the next call has the error
		response, err = s.CloseAndReceive()
	default:
		s, err := client.CallServerStream(ctx, request)
		if err != nil {
			return nil, err
		}
		s.Receive()
		return nil, errors.Join(s.Err(), s.Close())
	}
	if err != nil {
		return nil, err
	}
	return response.Trailer(), nil
}

func TestConnectCommitsOnlyWhatItsClientSeesSucceed(t *testing.T) {
	t.Parallel()
	for protocol, option := range map[string]connect.ClientOption{"Connect": connect.WithProtoJSON(), "gRPC": connect.WithGRPC(), "gRPC-Web": connect.WithGRPCWeb()} {
		for _, kind := range []string{"Unary", "ClientStream", "ServerStream"} {
			for _, version := range []int{1, 2} {
				t.Run(fmt.Sprint(protocol, "/", kind, "/HTTP", version), func(t *testing.T) {
					store := memtest.New()
					h, err := httpkey.New("shop", store, connectService, httpkey.Config{Caller: httpkey.Anyone})
					if err != nil {
						t.Fatal(err)
					}
					server := httptest.NewUnstartedServer(h)
					server.EnableHTTP2 = version == 2
					server.StartTLS()
					defer server.Close()
					client := connect.NewClient[rpcText, rpcText](server.Client(), server.URL+"/shop/"+kind, option)
					for _, text := range []string{"bad", "bad", "good", "good"} {
						trailer, err := callConnect(t.Context(), client, kind, text)
						_, stored := store.Get(text)
						right := stored && trailer.Get("Order") == "17"
						if kind == "ServerStream" { // it needs Flush
							right = !stored && connect.CodeOf(err) == connect.CodeInternal
						} else if text == "bad" {
							right = !stored && connect.CodeOf(err) == connect.CodeFailedPrecondition
						}
						if !right {
							t.Errorf("%s: stored is %v, with the trailers %v and the error %v", text, stored, trailer, err)
						}
					}
				})
			}
		}
	}
}
