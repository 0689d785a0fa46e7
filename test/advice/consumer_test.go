package advice

import (
	"testing"

	"github.com/yekbar-go/yekbar"
)

func TestAdviceOfConsumers(t *testing.T) {
	follow(t, []row{
		{
			name:  "the function for the tenant panics",
			says:  "Config.Tenant panics for some messages",
			in:    lasting,
			cause: deploying(release{config: yekbar.Config{Tenant: func(*yekbar.Message) (string, error) { panic("no customer") }}}),
			ways: ways{
				"correct it": changing(func(r *release) { r.config.Tenant = yekbar.FromJSON("customer") }),
			},
		},
	})
}
