package develop_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestVerify(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.Slot(t)
	page := manual.Open(t, "docs/develop/verify.md")
	page.Setenv("YEKBAR_TEST_POSTGRES", servers.PostgreSQL(t))
	page.Setenv("YEKBAR_VERIFY_BROKER", "")
	page.Must("cp -R '" + servers.Repository(t) + "/examples/verify/.' .")

	page.Run("cat messages.json")
	page.Run("npm install")
	page.Run("export")
	page.Run("yekbar verify")

	// The page says that the right worker passes every check.
	page.Must("yekbar verify --setup schema.sql --messages messages.json --state 'SELECT sku, units FROM stock' -- node node/right.js")
}

func TestVerifyFrameworks(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.Slot(t)
	page := manual.Open(t, "examples/verify/frameworks/README.md")
	page.Setenv("YEKBAR_VERIFY_DATABASE", servers.PostgreSQL(t))
	page.Setenv("YEKBAR_VERIFY_BROKER", "")
	page.Must("cp -R '" + servers.Repository(t) + "/examples/verify/.' .")

	// The workers have fixed names, so they need brokers of their own.
	page.Setenv("YEKBAR_TEST_KAFKA", servers.StartKafka(t, servers.Options{}).URL())
	page.Setenv("YEKBAR_TEST_RABBITMQ", servers.StartRabbitMQ(t, servers.Options{}).URL())
	page.Dir = filepath.Join(page.Dir, "frameworks")
	page.Run("npm install")
	page.Run("yekbar verify")
	page.Run("python3 -m venv")
	for range 4 {
		page.Run("yekbar verify")
	}

	for _, twin := range wrongTwins {
		twin.wantBroken(t, page)
	}
}

// A wrongTwin is a worker of the page, after a command has taken away what makes it right.
type wrongTwin struct{ worker, spoil, check string }

var wrongTwins = []wrongTwin{
	{"stripe.js", `sed -i 's/await takeStock/takeStock/' stripe.js`, "kill-before-commit"},
	{"celery.json", `sed -i 's/acks_late=True, //' tasks.py`, "kill-before-commit"},
	{"shop.jar", `sed -i '/@Transactional/d' spring/src/main/java/shop/Shop.java && mvn -q -f spring package`, "kill-after-commit"},
	{"nest.js", `sed -i 's/noAck: false/noAck: true/; /getChannelRef/d' nest.js`, "kill-before-commit"},
	{"declares.py", `sed -i 's/, ack_policy=AckPolicy.NACK_ON_ERROR//' declares.py`, "transient-error"},
}

func (w wrongTwin) wantBroken(t *testing.T, page *manual.Page) {
	page.Must(w.spoil)
	_, flags, _ := strings.Cut(page.Block("console", w.worker), "$ yekbar verify")
	flags, _, _ = strings.Cut(flags, "\n...")
	printed, _ := page.Try("yekbar verify --timeout 30s --only " + w.check + flags)
	if !strings.Contains(printed, w.check+": broken") {
		t.Errorf("%s is not caught after %s:\n%s", w.worker, w.spoil, printed)
	}
}
