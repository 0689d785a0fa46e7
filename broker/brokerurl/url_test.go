package brokerurl

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for raw, want := range map[string]struct {
		name, port string
		hosts      []string
		path       []string
	}{
		"kafka://h1:9092,h2/orders?group=g":           {"kafka://h1:9092,h2/orders", "9092", []string{"h1:9092", "h2:9092"}, []string{"orders"}},
		"amqp://ada:s3cr3t@host:5672/%2F/orders":      {"amqp://ada@host:5672/%2F/orders", "5672", []string{"host:5672"}, []string{"/", "orders"}},
		"AMQPS://ada:@[::1]":                          {"amqps://[::1]", "5671", []string{"[::1]:5671"}, nil},
		"redis://[::1]:6380/":                         {"redis://[::1]:6380/", "6379", []string{"[::1]:6380"}, nil},
		"mqtt://h//a/b":                               {"mqtt://h//a/b", "1883", []string{"h:1883"}, []string{"", "a", "b"}},
		"http://:8080/hooks":                          {"http://:8080/hooks", "80", []string{":8080"}, []string{"hooks"}},
		"nats://s3cr3t@h1,h2:4223/ORDERS/inventory":   {"nats://h1,h2:4223/ORDERS/inventory", "4222", []string{"h1:4222", "h2:4223"}, []string{"ORDERS", "inventory"}},
		"nats://h1:1,nats://h2/ORDERS/inventory":      {"nats://h1:1,h2/ORDERS/inventory", "4222", []string{"h1:1", "h2:4222"}, []string{"ORDERS", "inventory"}},
		"tls://a:s3cr3t@h1,tls://a:s3cr3t@h2":         {"tls://a@h1,h2", "4222", []string{"h1:4222", "h2:4222"}, nil},
		"sql:jobs?database=x":                         {"sql:jobs", "1", []string{}, []string{"jobs"}},
		"kafka+tls://a%40b:s3cr3t%2F@h/%F0%9F%98%80a": {"kafka+tls://a%40b@h/%F0%9F%98%80a", "1", []string{"h:1"}, []string{"😀a"}},
		"postgres:///shop?host=/var/run/postgresql":   {"postgres:///shop", "1", []string{}, []string{"shop"}},
		"postgres://ada@h/shop":                       {"postgres://ada@h/shop", "1", []string{"h:1"}, []string{"shop"}},
	} {
		u, err := Parse(raw)
		if err != nil {
			t.Errorf("%s: %v", raw, err)
			continue
		}
		if got := u.Name(); got != want.name {
			t.Errorf("%s: the name is %s, want %s", raw, got, want.name)
		}
		if got := u.Hosts(want.port); !slices.Equal(got, want.hosts) {
			t.Errorf("%s: the hosts are %q, want %q", raw, got, want.hosts)
		}
		if got := u.Path(); !slices.Equal(got, want.path) {
			t.Errorf("%s: the path is %q, want %q", raw, got, want.path)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for raw, want := range map[string]string{
		"":                                "is empty",
		"s3cr3t":                          "no scheme; use amqp://, amqps://",
		"://h":                            "no scheme",
		"s3cr3t:ada@h":                    "the URL has another scheme; use amqp://, amqps://",
		"kafka://h":                       "the URL has another scheme",
		"amqp://ada:s3cr3t/word@h/x":      "HOST",
		"amqp://ada:12/s3cr3t@h/x":        "%40",
		"amqp://ada:12?s3cr3t@h/x":        "%40",
		"amqp://ada:12#s3cr3t@h/x":        "%23",
		"amqp://ada:s3cr3t word@h/x":      "%XX",
		"amqp://ada:s3cr3t%zz@h/x":        "%XX",
		"amqp://ada:s3cr3t@h:port/x":      "HOST",
		"amqp://ada:s3cr3t@h:99999":       "HOST",
		"amqp://ada:s3cr3t@h,":            "HOST",
		"amqp://ada:s3cr3t@[::1":          "HOST",
		"amqp://s3cr3t@h:x@":              "%40",
		"amqp://h,amqp://ada:s3cr3t@h2":   "HOST",
		"amqp://ada:s3cr3t@h,amqp://h2":   "HOST",
		"amqp://h,amqps://h2":             "HOST",
		"amqp://h/%zz":                    "%XX",
		"amqp://h?password=s3cr3t+":       "%2B",
		"amqp://h?password=s3cr3t%":       "%XX",
		"amqp://h?password=s3cr3t\x00":    "%XX",
		"amqp://ada:12@h/s3cr3t@h/orders": "%40",
	} {
		_, err := Parse(raw, "amqp", "amqps")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%q: %v, want %q and no secret", raw, err, want)
		}
	}
}

func TestFormatted(t *testing.T) {
	u, err := Parse("amqp://ada:s3cr3t@h/x?password=s3cr3t")
	if err != nil {
		t.Fatal(err)
	}
	for _, verb := range []string{"%s", "%v", "%+v", "%#v", "%q"} {
		if got := fmt.Sprintf(verb, u); got != "amqp://ada@h/x" {
			t.Errorf("%s prints %s", verb, got)
		}
	}
}

func TestVia(t *testing.T) {
	for raw, want := range map[string]string{
		"amqp://a:b@h1:1,h2/x?y=z":      "amqp://a:b@127.0.0.1:9/x?y=z",
		"nats://h":                      "nats://127.0.0.1:9",
		"amqps://a:b@h1:1/x":            "amqps://a:b@127.0.0.1:9/x?tls_server_name=h1",
		"tls://[::1]/x?y=z":             "tls://127.0.0.1:9/x?y=z&tls_server_name=%3A%3A1",
		"tls://h/x?tls_server_name=own": "tls://127.0.0.1:9/x?tls_server_name=own",
		"sql:queue":                     "sql:queue",
	} {
		u, err := Parse(raw)
		if err != nil {
			t.Fatal(err)
		}
		if got := u.Via("127.0.0.1:9"); got != want {
			t.Errorf("%s became %s, want %s", raw, got, want)
		}
	}
}

// FuzzParse looks for errors and names that show a secret. It puts the secret
// in every place where a URL can have one, with random text around it.
func FuzzParse(f *testing.F) {
	for _, junk := range []string{"", "/", "?", "#", "@", "@h/", "1/", "12?x=", "%", "&", "&a=", ":", "\x00", ",", "[", " "} {
		f.Add("amqp", junk, "", "/x?y=1")
		f.Add("nats", "", junk, "/x/y")
		f.Add("kafka+tls", junk, junk, junk)
	}
	const secret = "s3cr3tW0RD"
	beginsOptionY := regexp.MustCompile(`&(y|%79)=`)
	f.Fuzz(func(t *testing.T, scheme, before, after, rest string) {
		if strings.Contains(scheme, secret) || strings.Contains(rest, secret) {
			return
		}
		// Such text would move the secret into an ordinary option, which an error may show.
		if strings.Contains(scheme, "?") || beginsOptionY.MatchString(before) {
			return
		}
		for _, raw := range []string{
			scheme + "://ada:" + before + secret + after + "@host:1" + rest,
			scheme + "://host/x?password=" + before + secret + after + "&y=1",
			scheme + "://host/x?y=1&access_token=" + before + secret + after,
			"nats://" + secret + "@host" + rest,
			"sql:" + "?secret=" + before + secret + after,
		} {
			u, err := Parse(raw)
			if err == nil {
				u.Hosts("1")
				u.PathNames("A", "B")
				u.Duration("y", 0)
				err = u.Done()
				if strings.Contains(u.Name(), secret) {
					t.Fatalf("%q: the name is %s", raw, u.Name())
				}
			}
			if err != nil && strings.Contains(err.Error(), secret) {
				t.Fatalf("%q: %v", raw, err)
			}
		}
	})
}
