package storetest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/internal/memfixture"
	"github.com/yekbar-go/yekbar/store/storetest"
)

// A usersStore has the abilities of the store in it, but is not one of Yekbar's own.
type usersStore struct{ yekbar.Store[tx] }

func (s usersStore) Unwrap() any { return s.Store }

// Without its exceptions, memstore is an own store that has lost abilities. This test changes
// a global, so it is not parallel.
func TestAnOwnStoreFailsWithoutAnAbility(t *testing.T) {
	exceptions := storetest.OwnStores["memstore"]
	storetest.OwnStores["memstore"] = nil
	defer func() { storetest.OwnStores["memstore"] = exceptions }()

	users := fixture(func(t testing.TB) *instance {
		i := memfixture.New(t)
		i.Store = usersStore{i.Store}
		return i
	})
	for check, lost := range map[string][]string{
		"the store has exactly the features that it declares":         exceptions,
		"migrations run up and down, repeatedly and at the same time": {"storage.Migrator"},
	} {
		v := storetest.Judge(t, fixture(memfixture.New), check, time.Minute)
		for _, ability := range lost {
			if !v.Failed || !strings.Contains(v.Said, "lacks "+ability) {
				t.Errorf("%s: got %+v, want a failure that names %s", check, v, ability)
			}
		}
		if v := storetest.Judge(t, users, check, time.Minute); v.Failed {
			t.Errorf("%s: a user's store has failed: %s", check, v.Said)
		}
	}
}
