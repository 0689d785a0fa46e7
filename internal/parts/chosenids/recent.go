package chosenids

import "sync"

// kept is how many IDs a Recent remembers at least. It has at most twice as many.
const kept = 25_000

// Recent remembers who has first used each of the latest IDs in this process. The zero value is
// ready, and safe for concurrent use.
type Recent[User any] struct {
	mu           sync.Mutex
	newer, older map[Hash]User
}

// First returns the first user of an ID. For a new ID that is user.
func (r *Recent[User]) First(id Hash, user User) User {
	r.mu.Lock()
	defer r.mu.Unlock()

	if first, ok := r.newer[id]; ok {
		return first
	}
	if first, ok := r.older[id]; ok {
		user = first
	}

	if r.newer == nil || len(r.newer) >= kept {
		r.older = r.newer
		r.newer = map[Hash]User{}
	}
	r.newer[id] = user
	return user
}
