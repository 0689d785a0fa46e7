package database

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar/internal/sql/sqlsession"
	"github.com/yekbar-go/yekbar/internal/sql/vitess"
)

// usualSessions connects to MariaDB or MySQL, and ends the unusual settings that a session gets
// from its server or its URL. With a sql_select_limit, for example, an import would silently leave
// out rows.
type usualSessions struct{ driver.Connector }

func newConnectorMariaDB(c *mysql.Config) (driver.Connector, error) {
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	return usualSessions{connector}, nil
}

func (u usualSessions) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := u.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}

	if err := makeUsual(ctx, conn); err != nil {
		_ = conn.Close() // err says more
		return nil, err
	}
	return conn, nil
}

func makeUsual(ctx context.Context, conn driver.Conn) error {
	server, err := queryRow(ctx, conn, "SELECT "+vitess.Columns)
	if err != nil || vitess.Recognise(server[0], server[1], server[2]) != nil {
		return err
	}

	// A server that only imitates MySQL may lack a setting. The store's check names such a server.
	settings, err := queryRow(ctx, conn, sqlsession.SettingsQuery)
	if errors.As(err, new(*mysql.MySQLError)) {
		return nil
	}
	if err != nil {
		return err
	}

	if set := sqlsession.Usual(settings); set != "" {
		_, err = conn.(driver.ExecerContext).ExecContext(ctx, set, nil)
	}
	return err
}

// queryRow returns the first row of a query, as texts.
func queryRow(ctx context.Context, conn driver.Conn, query string) ([]string, error) {
	rows, err := conn.(driver.QueryerContext).QueryContext(ctx, query, nil)
	if err != nil {
		return nil, err
	}

	values := make([]driver.Value, len(rows.Columns()))
	err = rows.Next(values)

	// The bytes belong to the driver, and are valid only until Close.
	row := make([]string, len(values))
	for i, v := range values {
		if b, ok := v.([]byte); ok {
			v = string(b)
		}
		row[i] = fmt.Sprint(v)
	}
	return row, errors.Join(err, rows.Close())
}
