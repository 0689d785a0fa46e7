package console

import (
	"net/http"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
)

func TestAnErasedMessageHasAStoryButNoRestore(t *testing.T) {
	l, by := newLab(t, Config{}), yekbar.Actor{Name: "ada", Reason: "asked for"}
	l.dead("order-1", yekbar.ReasonAttempts, "no mailbox")
	must.Succeed(l, l.store.Discard(t.Context(), "inventory", "order-1", storage.AnyVersion, by))
	l.get("message?id=order-1").says("no mailbox", "Restore")
	_, err := l.store.Eraser().Erase(t.Context(), erasure.Trace{Place: erasure.InConsumer, Consumer: "inventory", MessageID: "order-1"}, false, by)
	must.Succeed(l, err)
	l.serve(l.store, Config{})
	l.get("message?id=order-1").says("Erased by ada").lacks("Restore")
	l.crawl(func(_ string, p page) { p.want(http.StatusOK).lacks("no mailbox") })
}
