package minutes

import (
	"slices"
)

// maxTenants is how many slow tenants a row names.
const maxTenants = 10

// Tenants are the slow tenants of a worker. The names come from messages, so only people who may
// see payloads may see them.
type Tenants struct {
	Count int      `json:"count"`
	Names []string `json:"names"` // of the first few
}

// NameTenants returns the part of a list that fits into a row.
func NameTenants(all []string) Tenants {
	t := Tenants{Count: len(all)}
	for _, name := range all[:min(len(all), maxTenants)] {
		t.Names = append(t.Names, shortened(name))
	}
	return t
}

// Add adds the tenants of another worker. Those without a name are assumed to be the same.
func (t *Tenants) Add(other Tenants) {
	all := slices.Clone(t.Names)
	for _, name := range other.Names {
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	t.Count = max(t.Count, other.Count, len(all))
	t.Names = all[:min(len(all), maxTenants)]
}
