package pubsub

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/api/idtoken"

	"github.com/yekbar-go/yekbar/push"
)

// An Endpoint is the source of a push subscription, and its http.Handler.
type Endpoint struct {
	*push.Source
	settings *pubsubpb.Subscription
	tokens   *idtoken.Validator
}

// Push returns the endpoint of a push subscription. It needs the permission
// pubsub.subscriptions.get. The acknowledgement deadline is the lease, so raise it above
// yekbar.Config.Timeout. The process must also run between requests, for parked messages.
func Push(ctx context.Context, client *pubsub.Client, subscription string, tokens *idtoken.Validator) (*Endpoint, error) {
	settings, err := readSettings(ctx, client, subscription)
	if err != nil {
		return nil, err
	}
	if p := settings.PushConfig; p.GetPushEndpoint() == "" || p.GetOidcToken().GetServiceAccountEmail() == "" || p.GetNoWrapper() != nil {
		return nil, fmt.Errorf("%s must be a push subscription with authentication, and without payload unwrapping", settings.Name)
	}
	c := config(settings)
	c.Lease = time.Duration(settings.AckDeadlineSeconds) * time.Second
	source, err := push.New(c)
	if err != nil {
		return nil, err
	}
	return &Endpoint{source, settings, tokens}, nil
}

// ServeHTTP answers 204 when the database has the message. Pub/Sub repeats all other requests.
func (e *Endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, err error) {
		slog.Warn("a request of Pub/Sub was refused", "subscription", e.settings.Name, "status", status, "error", err)
		w.WriteHeader(status)
	}
	if err := e.authenticate(r); err != nil {
		refuse(http.StatusUnauthorized, err)
		return
	}
	var body struct {
		Subscription    string
		DeliveryAttempt *int
		Message         struct {
			pubsub.Message
			MessageID string
		}
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 16<<20)).Decode(&body); err != nil {
		refuse(http.StatusBadRequest, err)
		return
	}
	if body.Subscription != e.settings.Name {
		refuse(http.StatusBadRequest, fmt.Errorf("it belongs to %q, which needs an endpoint of its own", body.Subscription))
		return
	}
	m := &body.Message.Message
	m.ID, m.DeliveryAttempt = body.Message.MessageID, body.DeliveryAttempt
	if err := e.Handle(r.Context(), item(e.settings, m)); err != nil {
		refuse(http.StatusServiceUnavailable, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// authenticate compares issuer and account. Validate checks only signature, expiry and audience,
// and any customer of Google can get a token for your audience.
func (e *Endpoint) authenticate(r *http.Request) error {
	want := e.settings.PushConfig.GetOidcToken()
	audience := cmp.Or(want.Audience, e.settings.PushConfig.PushEndpoint)
	token, err := e.tokens.Validate(r.Context(), strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), audience)
	switch {
	case err != nil:
		return err
	case strings.TrimPrefix(token.Issuer, "https://") != "accounts.google.com":
		return errors.New("the token's issuer is not accounts.google.com")
	case token.Claims["email"] != want.ServiceAccountEmail || token.Claims["email_verified"] != true:
		return errors.New("the token is not that of the subscription's service account")
	}
	return nil
}
