package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// How long docker may take: to answer, to download images and start the servers,
// and to stop them.
const (
	engineBound = 10 * time.Second
	upBound     = 10 * time.Minute
	downBound   = time.Minute
)

// containers are servers that docker runs, as compose.yaml describes them.
type containers struct {
	file     string
	project  string
	password string
	kafka    int // Kafka's port on this machine, which the broker tells its clients
	urls     map[servers.Kind]string
}

// composeService has each server's name and port in compose.yaml.
var composeService = map[servers.Kind]struct {
	name, port string
}{
	servers.KindPostgreSQL: {"postgres", "5432"},
	servers.KindMariaDB:    {"mariadb", "3306"},
	servers.KindMySQL:      {"mysql", "3306"},
	servers.KindPgBouncer:  {"pgbouncer", "6432"},
	servers.KindNATS:       {"nats", "4222"},
	servers.KindKafka:      {"kafka", "9092"},
	servers.KindRabbitMQ:   {"rabbitmq", "5672"},
	servers.KindRedis:      {"redis", "6379"},
	servers.KindValkey:     {"valkey", "6379"},
	servers.KindMosquitto:  {"mosquitto", "1883"},
	servers.KindElasticMQ:  {"elasticmq", "9324"},
}

// startContainers starts servers in containers.
func startContainers(ctx context.Context, kinds []servers.Kind) (*containers, error) {
	if _, err := exec.LookPath("docker"); err != nil {
		return nil, errors.New("the program docker is not in PATH")
	}
	root, err := moduleRoot()
	if err != nil {
		return nil, err
	}
	c := &containers{
		file:     filepath.Join(root, "compose.yaml"),
		project:  fmt.Sprintf("yekbar-%d", os.Getpid()),
		password: strings.ToLower(rand.Text()),
		urls:     map[servers.Kind]string{},
	}
	if c.kafka, err = servers.FreePort(); err != nil {
		return nil, err
	}
	if _, err := c.docker(ctx, engineBound, "info", "--format", "{{.ServerVersion}}"); err != nil {
		return nil, err
	}
	// PgBouncer's container can connect only to PostgreSQL's container, not to this
	// machine.
	if slices.Contains(kinds, servers.KindPgBouncer) && !slices.Contains(kinds, servers.KindPostgreSQL) {
		kinds = slices.DeleteFunc(slices.Clone(kinds), func(k servers.Kind) bool { return k == servers.KindPgBouncer })
	}
	if len(kinds) == 0 {
		return nil, errors.New("PgBouncer in a container needs PostgreSQL in a container")
	}
	args := []string{"up", "--detach", "--wait"}
	for _, kind := range kinds {
		args = append(args, composeService[kind].name)
	}
	if _, err := c.compose(ctx, upBound, args...); err != nil {
		return nil, errors.Join(err, c.down())
	}
	for _, kind := range kinds {
		s := composeService[kind]
		out, err := c.compose(ctx, engineBound, "port", s.name, s.port)
		if err != nil {
			return nil, errors.Join(err, c.down())
		}
		c.urls[kind] = c.url(kind, strings.TrimSpace(string(out)))
	}
	return c, nil
}

func (c *containers) url(kind servers.Kind, host string) string {
	u := url.URL{Scheme: "postgres", Host: host, Path: "/postgres", RawQuery: "sslmode=disable", User: url.UserPassword("tester", c.password)}
	switch kind {
	case servers.KindMariaDB, servers.KindMySQL:
		u.Scheme, u.Path, u.RawQuery, u.User = "mysql", "/", "", url.UserPassword("root", c.password)
	case servers.KindNATS:
		u = url.URL{Scheme: "nats", Host: host}
	case servers.KindKafka:
		u = url.URL{Scheme: "kafka", Host: host}
	case servers.KindRedis, servers.KindValkey:
		u = url.URL{Scheme: "redis", Host: host}
	case servers.KindElasticMQ:
		u = url.URL{Scheme: "sqs+http", Host: host}
	case servers.KindMosquitto:
		u = url.URL{Scheme: "mqtt", Host: host}
	case servers.KindRabbitMQ:
		u = url.URL{Scheme: "amqp", Host: host, User: url.UserPassword("yekbar", c.password)}
	}
	return u.String()
}

// down removes the containers and their data. It also works after the context of
// start has ended.
func (c *containers) down() error {
	_, err := c.compose(context.Background(), downBound, "down", "--volumes", "--timeout", "5")
	return err
}

func (c *containers) compose(ctx context.Context, bound time.Duration, args ...string) ([]byte, error) {
	return c.docker(ctx, bound, append([]string{"compose", "--file", c.file, "--project-name", c.project}, args...)...)
}

func (c *containers) docker(ctx context.Context, bound time.Duration, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	cmd := exec.CommandContext(ctx, "docker", args...)
	cmd.Env = append(os.Environ(), "YEKBAR_COMPOSE_PASSWORD="+c.password, "YEKBAR_COMPOSE_KAFKA_PORT="+strconv.Itoa(c.kafka))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("docker %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}

// moduleRoot returns the folder with compose.yaml: this one or one above it.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for at := dir; ; at = filepath.Dir(at) {
		if _, err := os.Stat(filepath.Join(at, "compose.yaml")); err == nil {
			return at, nil
		}
		if at == filepath.Dir(at) {
			return "", fmt.Errorf("there is no compose.yaml in %s or above it", dir)
		}
	}
}
