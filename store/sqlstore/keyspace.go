package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/vitess"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// A Keyspace asks Vitess which shards a sharded database has, and where a tenant lives. It
// remembers no answer. vtgate answers without a shard, unless the vindex has a lookup table.
// A Keyspace is safe for concurrent use.
type Keyspace struct {
	db           *sql.DB
	name, vindex string
}

// OpenKeyspace returns the keyspace of db, whose database names no shard: "shop", not "shop:-80".
// table is one of yours that is sharded by the tenant. Its primary vindex places the tenants.
// The caller closes db.
func OpenKeyspace(ctx context.Context, db *sql.DB, table string) (*Keyspace, error) {
	refuse := func(format string, args ...any) (*Keyspace, error) {
		return nil, fmt.Errorf("sqlstore: OpenKeyspace: %w: %s", yekbar.ErrEnvironment, fmt.Sprintf(format, args...))
	}
	ctx = yekbar.Outside(ctx)
	target, err := vitess.Find(ctx, db)
	switch {
	case err != nil:
		return nil, unanswered(ctx, "its version", err)
	case target == nil:
		return refuse("the server is not Vitess; connect to a vtgate")
	case target.Keyspace == "" || target.Shard != "":
		return refuse("the pool's database is %q; name the keyspace, without a shard", target)
	}
	k, columns := &Keyspace{db: db, name: target.Keyspace}, ""
	err = db.QueryRowContext(ctx, "SHOW VSCHEMA VINDEXES ON "+schema.Quote(schema.MariaDB, table)).Scan(&columns, &k.vindex, new(any), new(any), new(any))
	switch number, _ := sqlerror.Number(err); {
	case errors.Is(err, sql.ErrNoRows) || number == dberr.NoSuchTable || strings.Contains(columns, ","):
		return refuse("table %q has no primary vindex of one column in the vschema of %q; name a table that is sharded by the tenant", table, k.name)
	case err != nil:
		return nil, unanswered(ctx, "the vindex of table "+table, err)
	}
	return k, nil
}

// Shards returns the shards that serve the keyspace now, such as "-80" and "80-". The store of
// each one has the database KEYSPACE:SHARD.
func (k *Keyspace) Shards(ctx context.Context) ([]string, error) {
	shards, err := vitess.Shards(yekbar.Outside(ctx), k.db, k.name)
	if err == nil && len(shards) == 0 {
		err = errors.New("it lists none; check that the keyspace is served")
	}
	if err != nil {
		return nil, unanswered(ctx, "the shards of "+k.name, err)
	}
	return shards, nil
}

// ShardOf returns the shard of a tenant, as Shards names it. tenant is the value of the vindex's
// column: its bytes, or the digits of a number without a sign.
// If it is empty or has no shard, the error is permanent.
func (k *Keyspace) ShardOf(ctx context.Context, tenant string) (string, error) {
	if tenant == "" {
		return "", yekbar.Permanent(errors.New("sqlstore: the tenant is empty, so it has no shard; correct the message"))
	}
	// With an argument, the driver may take more round trips.
	var shard string
	err := k.db.QueryRowContext(yekbar.Outside(ctx), "SELECT shard FROM "+schema.Quote(schema.MariaDB, k.vindex)+" WHERE id = "+query.HexText(tenant)).Scan(&shard)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return "", yekbar.Permanent(fmt.Errorf("sqlstore: the vindex %q has no shard for the tenant; correct the message, or add the tenant", k.vindex))
	case err != nil:
		return "", unanswered(ctx, "the tenant's shard", err)
	case shard != "-":
		return shard, nil
	}
	only, err := k.Shards(ctx) // its name may be "0"
	if err != nil {
		return "", err
	}
	return only[0], nil
}

// Check returns a permanent error if a tenant lives on another shard than that of the store.
// Call it in yekbar.Config.CheckTenant. In a handler, call it for each further tenant that you
// change: a shard accepts rows of any tenant, and routed queries would never find them.
//
// If Vitess doesn't answer, the error is yekbar.ErrUnavailable, so the message waits.
func (k *Keyspace) Check(ctx context.Context, store *Store, tenant string) error {
	here, err := store.backend.vitessTarget(ctx)
	if err != nil {
		return err
	}
	if here == nil || here.Keyspace != k.name || here.Shard == "" {
		return fmt.Errorf("sqlstore: %w: the store is on no shard of keyspace %q: give its pool the database %[2]s:SHARD", yekbar.ErrEnvironment, k.name)
	}
	home, err := k.ShardOf(ctx, tenant)
	if err != nil || home == here.Shard {
		return err
	}
	return yekbar.Permanent(fmt.Errorf("sqlstore: the tenant lives on shard %s:%s, and this is %s: publish the message to the topic of its shard, and discard it here", k.name, home, here))
}

// unanswered is the error of a question to Vitess. No message is to blame for it.
func unanswered(ctx context.Context, question string, err error) error {
	class, refused := sqlerror.FromServer(sqlerror.Amend(err))
	switch {
	case !refused:
		class = yekbar.ErrUnavailable
	case class == nil:
		class = yekbar.ErrEnvironment
	}
	return fmt.Errorf("sqlstore: ask Vitess for %s: %w", question, dberr.With(dberr.ContextErr(ctx), dberr.With(class, err)))
}
