package pgxstore

import "github.com/yekbar-go/yekbar/internal/storage"

// The tests don't compile if the consumer asks for other signatures than those of a session.
var _ storage.StatementSession = (*session)(nil)
