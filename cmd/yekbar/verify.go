package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/verify"
)

type verifyCommand struct {
	Database string        `required:"" env:"YEKBAR_VERIFY_DATABASE" placeholder:"URL" help:"A server for tests: postgres://USER:PASSWORD@HOST:PORT/DB or mysql://USER:PASSWORD@HOST:PORT/DB. The user must be allowed to create databases. DB itself is not changed."`
	Setup    []string      `sep:"none" placeholder:"FILE" help:"SQL that creates your tables and their first rows. May be repeated. Without it, the worker must create its tables."`
	Messages string        `required:"" placeholder:"FILE" help:"Up to 20 sample messages, as JSON."`
	State    []string      `required:"" sep:"none" placeholder:"QUERY" help:"A SELECT of the columns that the messages change. Leave out the table of message IDs, and values from a sequence, the clock or chance. May be repeated."`
	Broker   string        `env:"YEKBAR_VERIFY_BROKER" placeholder:"URL" help:"${foreign}. Default: a NATS server inside this process."`
	Topic    string        `placeholder:"NAME" help:"The worker's fixed NATS subject, Kafka topic, Redis stream, or queue of RabbitMQ or SQS. Default: a new name."`
	Group    string        `placeholder:"NAME" help:"Its fixed NATS consumer, or group of Kafka or Redis."`
	Stream   string        `placeholder:"NAME" help:"Its fixed NATS stream."`
	Creates  []string      `placeholder:"WHAT" help:"What the worker creates itself: tables; over NATS stream (with its consumer) or consumer; over Kafka topic; over RabbitMQ and SQS queue. With tables, --setup runs after the worker's migrations."`
	Failures string        `placeholder:"QUERY" help:"A SELECT of the rows in which the worker records a failure on purpose. A message that it sets aside there is accepted."`
	Env      []string      `sep:"none" placeholder:"NAME=VALUE" help:"Another variable for the worker. May be repeated."`
	Only     []string      `placeholder:"CHECK" help:"Run only these checks."`
	Skip     []string      `placeholder:"CHECK" help:"Leave out these checks."`
	Timeout  time.Duration `default:"1m" placeholder:"TIME" help:"How long the worker may take to start, to acknowledge a message, and to make a change that is missing. Default: ${default}."`
	Settle   time.Duration `default:"2s" placeholder:"TIME" help:"How long after the acknowledgement a change may still come, also a second one. Default: ${default}."`
	JUnit    string        `name:"junit" placeholder:"FILE" help:"Also write the results to this file as JUnit XML."`
	Verbose  bool          `help:"Show the worker's output on standard error. Passwords in it are not hidden."`
	jsonFlag
	Worker []string `arg:"" help:"After --, the command that starts your worker."`
}

// Help returns what --help prints below the summary.
func (verifyCommand) Help() string {
	return `Starts your worker, publishes your messages one at a time, and stands between the worker and its database. A first run has no faults. Each check then makes one kind of fault, and must find the same rows:

    copies              all messages come again, in the opposite order
    kill-before-commit  SIGKILL before each COMMIT
    kill-after-commit   SIGKILL after each COMMIT
    lost-reply          the reply to each COMMIT is lost
    two-workers         a second worker has the message while a COMMIT is delayed
    transient-error     each statement and each COMMIT fails once, in turn
    unique-violation    a change violates another unique key once, if there is one

A statement outside a transaction counts as a COMMIT. Only COMMITs that change your tables or call your routines are tested. If a message repeats a COMMIT or a statement, only the first three are tested. A worker that exits is started again, so its start must not drop or empty tables. A kill reaches its process group, and on Windows only the process.

two-workers looks for the message's ID in the statements, so use IDs such as order-1, not 1. If the worker runs migrations at its start, two of it must be able to run at once.

The transient error is 40001 on PostgreSQL, and otherwise 1205, or 1213 for a COMMIT. A COMMIT also fails by a broken connection. The last two checks put triggers on your tables. With a binary log, which is MySQL's default, triggers need the right SUPER or log_bin_trust_function_creators.

Before a kill, a COMMIT hangs for the time of --settle, and on Kafka for 6 s more. So a worker that acknowledges by a timer is caught. A change counts as lost if it is still missing after the time of --timeout. In the run without faults, and when a failure is confirmed, it gets a quarter of that time, and at least --settle.

Each run has a new database and a new queue, which are removed afterwards. The worker must use these, without TLS to the database. It finds them in its environment:

    DATABASE_URL, DATABASE_JDBC_URL
    DATABASE_HOST, _PORT, _NAME, _USER, _PASSWORD
    BROKER_URL, BROKER_HOSTS
    BROKER_TOPIC    the subject, topic or queue; Redis: the stream
    BROKER_GROUP    NATS: the durable consumer; Kafka, Redis: the group
    BROKER_STREAM   NATS: the stream
    SOURCE_URL      all about the broker in one URL, for Yekbar's adapters
    SQS:            AWS_ENDPOINT_URL_SQS, AWS_REGION and the access key;
                    SQS_QUEUE_URL, unless the worker creates the queue
    webhooks:       PORT, WEBHOOK_SECRET

In the worker's arguments and in --env, {NAME} stands for such a value. Other users of the machine can see arguments, and {DATABASE_URL} has the password.

If the worker has fixed names, give them with --topic, --group and --stream. verify refuses names that exist on the broker. If the worker creates its queue or runs migrations, add --creates. If the first run fails, verify says what the worker did instead. Over NATS and RabbitMQ, verify can see that only without TLS.

Use a broker for tests, and one verify at a time for the same names. These names are deleted after each run, but the worker's other objects stay, such as an exchange. All samples go to one subject, topic or queue, and plain NATS subscribers get them too. Over RabbitMQ they pass none of your exchanges, and their routing key is the queue's name. There the worker is restarted after each message.

Over Redis the payload is in the field data, unless the URL has payload_field=NAME, or payload_field=* for a field for each member. verify makes pending entries look an hour old, so a worker needn't wait to take them over. For SQS use a server such as ElasticMQ: on AWS the counts of a queue are too old to judge by.

For a webhook endpoint, --broker is its URL on this machine. The option format is standard, stripe, github, shopify or cloudevents. Without a port or the option secret, verify chooses them. verify repeats a request until the answer is 2xx, and signs it again each time.

Migrations count as finished when the worker waits for messages, and has sent no new kind of statement for the time of --settle. Raise that if it subscribes first and migrates slowly. If the broker doesn't show that the worker waits, as on SQS, the migrations get a quarter of --timeout.

The file of --setup may come from pg_dump --inserts --no-owner or mariadb-dump. It must not select, create or drop a database, or name another one.

The file of --messages has JSON objects, one after the other or in an array:

    {"id": "order-1", "payload": {"sku": "tea", "units": 2}}

A payload that is a JSON string is sent as plain text. Further fields are key, type, source, headers and payload_base64. The ID is sent as the headers Nats-Msg-Id and ce-id over NATS, as the header ce_id over Kafka, as the property message_id over RabbitMQ, and as ce-id over Redis and SQS. A webhook has ID and type where its format puts them; for Stripe, the payload is the event.

Verdicts:

    held        the fault was made or can't happen, and the state was right
    broken      the same fault gave a wrong result twice
    set aside   the worker recorded the failure, and made no part of the change
    not tested  the fault could not be made, the result was wrong only once,
                or the worker may still try again

Without --failures, verify looks for new rows with words such as failed, error or dead, among the first 10,000 of each table. That is a guess, so the exit status is then 4.

JSON: verdict, error, broker, database, messages, seconds, checks[]{name, guarantee, verdict, skipped, reason, recorded, accepted, seconds, failure{schedule, problem, expected, found, likely, worker_output}}.

Example:

    yekbar verify --database postgres://me:secret@127.0.0.1/postgres \
      --setup schema.sql --messages messages.json \
      --state 'SELECT sku, units FROM stock' -- python3 worker.py

Exit status:

    0    all checks held, or set messages aside in the rows of --failures
    1    a check is broken: it failed twice, with a clean run in between
    2    wrong flags or files, or a fixed name exists already
    4    could not judge, or a message was set aside without --failures
    130  interrupted`
}

// Run tests the worker.
func (c *verifyCommand) Run(p *program) error {
	v, err := verify.New(c.config(p))
	if err != nil {
		return &statusError{exitUsage, err}
	}

	// The file is created first, so that a wrong path is reported before the long run.
	junit := io.Discard
	if c.JUnit != "" {
		f, err := os.Create(c.JUnit)
		if err != nil {
			return &statusError{exitUsage, fmt.Errorf("--junit: %w", err)}
		}
		defer f.Close()
		junit = terminal.NewWriter(f)
	}

	ctx, stop := untilInterrupted()
	defer stop()
	report, err := v.Run(ctx)

	// There is a report even after an error. It has the verdicts of the finished checks.
	write := report.WriteText
	if c.JSON {
		write = report.WriteJSON
	}
	err = errors.Join(err, write(p.stdout), report.WriteJUnit(junit))

	switch {
	case ctx.Err() != nil:
		return &statusError{exitInterrupted, err}
	case errors.As(err, new(*verify.ConfigError)):
		return &statusError{exitUsage, err}
	case report.Verdict == verify.Broken:
		return &statusError{exitWrong, err}
	case report.Verdict == verify.NotTested:
		return &statusError{exitFailed, err}
	}
	return err
}

func (c *verifyCommand) config(p *program) verify.Config {
	workerOutput := io.Discard
	if c.Verbose {
		workerOutput = p.stderr
	}

	return verify.Config{
		Database:     c.Database,
		Broker:       c.Broker,
		Setup:        c.Setup,
		Messages:     c.Messages,
		State:        c.State,
		Failures:     c.Failures,
		Stream:       c.Stream,
		Topic:        c.Topic,
		Group:        c.Group,
		Creates:      c.Creates,
		Only:         c.Only,
		Skip:         c.Skip,
		Timeout:      c.Timeout,
		Settle:       c.Settle,
		Command:      c.Worker,
		Env:          c.Env,
		WorkerOutput: workerOutput,
		Progress:     func(what string) { p.say("testing: " + what) },
	}
}
