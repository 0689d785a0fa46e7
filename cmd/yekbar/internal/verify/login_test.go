package verify

import "testing"

// The worker is any program, which doesn't know Yekbar's options.
func TestTheWorkerGetsThePasswordOfAnOption(t *testing.T) {
	t.Setenv("SHOP_PASSWORD", "s3cr3t")
	for raw, want := range map[string]string{
		"mysql://ada@127.0.0.1/shop?password_env=SHOP_PASSWORD": "mysql://ada:s3cr3t@127.0.0.1:3306/trial",
		"postgres://127.0.0.1/shop?user=ada&password=s3cr3t":    "postgres://ada:s3cr3t@127.0.0.1:5432/trial?sslmode=disable",
	} {
		s, err := parseServer(raw)
		if err != nil {
			t.Fatal(err)
		}
		if got := (&scratch{server: s, name: "trial"}).workerURL(); got != want {
			t.Errorf("%s: the worker gets %s, want %s", raw, got, want)
		}
	}
}
