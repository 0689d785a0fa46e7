package pgxstore

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Time limits for what the store does even if the caller's context has ended.
const (
	commitTimeout   = 15 * time.Second
	rollbackTimeout = 5 * time.Second
)

// A backend is all of a store but the few methods that users call.
type backend struct {
	common // the methods that are not called for each message

	pool   ownPool
	config Config
	names  schema.Names
	sql    statements

	// These settings are copied from the pool.
	mode        pgx.QueryExecMode
	tracer      pgx.QueryTracer
	connections int // MaxConns

	plans     sync.Map // planKey → *plan, for queued statements
	planCount atomic.Int64
	catalogs  sqlscan.Catalogs

	protectors sqlscan.Protectors // for InTx

	waits *poolWaits
	ahead claimsAhead

	// A lost connection leaves work for a later transaction.
	lost        *lostBackends
	unresolved  unresolved
	countFailed atomic.Bool // see endLostCount

	// After COMMIT, the bell wakes relays and effects in this process, and the announcer wakes
	// them in other processes.
	bell      outboxtable.Bell
	announcer announcer

	poolerCheck sharedCheck

	installationWanted atomic.Bool // see readWantedInstallation

	mu           sync.Mutex
	installation string // the ID of the installation; "": not read yet
}

var (
	_ storage.Backend        = (*backend)(nil)
	_ storage.SQLStore       = (*backend)(nil)
	_ storage.Migrator       = (*backend)(nil)
	_ storage.StatementStore = (*backend)(nil)
	_ yekbar.StandbyStore    = (*backend)(nil)
)

func newBackend(pool *pgxpool.Pool, c Config) *backend {
	names := schema.Names{Schema: c.Schema}
	lost := new(lostBackends)
	s := &backend{
		common: newCommon(pool, c, lost),
		pool:   ownPool{pool},
		config: c,
		names:  names,
		sql:    newStatements(names, c.Links),
		waits:  waitsOf(pool),
		lost:   lost,
	}

	// Validate reports a pool that is nil.
	if pool != nil {
		config := pool.Config()
		s.mode = config.ConnConfig.DefaultQueryExecMode
		s.tracer = config.ConnConfig.Tracer
		s.connections = int(config.MaxConns)
		s.ahead.allowed = !c.NoClaimAhead && !hasHooks(config)
	}
	return s
}

// Validate implements storage.Backend. It reports all problems of the Config
// and a pool that is nil.
func (s *backend) Validate() error {
	var errs []error
	if s.pool.Pool == nil {
		errs = append(errs, errors.New("pgxstore: the pool is nil"))
	}
	if err := s.names.Validate(schema.PostgreSQL); err != nil {
		errs = append(errs, fmt.Errorf("pgxstore: Config.Schema: %w", err))
	}
	levels := []pgx.TxIsoLevel{"", pgx.ReadUncommitted, pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable}
	if !slices.Contains(levels, s.config.Isolation) {
		errs = append(errs, fmt.Errorf("pgxstore: Config.Isolation is %q: use one of pgx's constants, or leave it empty for the server's default", s.config.Isolation))
	}
	return errors.Join(errs...)
}
