package servers

import (
	"maps"
	"slices"
	"testing"
)

// clientPackages has the Debian package of each program with which tests send messages.
var clientPackages = map[string]string{
	"amqp-publish":  "amqp-tools",
	"curl":          "curl",
	"kcat":          "kcat",
	"mosquitto_pub": "mosquitto-clients",
	"openssl":       "openssl",
	"redis-cli":     "redis-tools",
}

// Client returns the path of a program that sends messages, such as redis-cli.
func Client(t testing.TB, name string) string {
	t.Helper()
	program, ok := find(name)
	if !ok {
		need(t, missingProgram(name, clientPackages))
	}
	return program
}

// Kcat returns the path of kcat, a program that produces with librdkafka.
func Kcat(t testing.TB) string {
	t.Helper()
	return Client(t, "kcat")
}

// MissingClients returns an error for each program of [Client] that isn't installed.
func MissingClients() []*MissingError { return missingPrograms(clientPackages) }

// MissingNetworkTools returns an error for each program of package island that isn't installed.
func MissingNetworkTools() []*MissingError {
	return missingPrograms(map[string]string{"ip": "iproute2", "nft": "nftables"})
}

func missingPrograms(packages map[string]string) []*MissingError {
	var missing []*MissingError
	for _, name := range slices.Sorted(maps.Keys(packages)) {
		if _, ok := find(name); !ok {
			missing = append(missing, missingProgram(name, packages))
		}
	}
	return missing
}

func missingProgram(name string, packages map[string]string) *MissingError {
	return &MissingError{Kind: Kind(name), What: "no program " + name + " in PATH", Package: packages[name]}
}
