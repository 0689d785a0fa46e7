// Package planted shows that the simulation can fail: it plants mistakes in the product, one at a
// time, and the simulation must find each.
package planted

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/sim/overlay"
)

// A plantedBug is a mistake in the product's code that the simulation must find.
type plantedBug struct {
	name  string
	needs string // the features that make it show; among the usual seeds, the search would take hours
	rules string // how the violations that show it begin, as a regular expression
	file  string
	right string
	wrong string
}

var plantedBugs = []plantedBug{
	{"a handler writes back at the usual level", "writeback", "lost update", "internal/run/writeback/rule.go", "return f.level, f.level != Usual", "return f.level, f.level != Usual && f.level != Raised"},
	{"a handler reads after its lock at the raised level", "writeback", "snapshot", "internal/run/writeback/rule.go", "	case f.reliesOnLock:", "	case false:"},
	{"a read after a lock gets no lock of its own", "writeback", "lost update", "internal/run/writeback/rule.go", `if s.lockable != "" {`, "if false {"},
	{"a count before an INSERT gets only a snapshot", "writeback", "missed row", "internal/run/writeback/rule.go", "return f.needs(s.risk, s.riskiest)", "return f.needs(Raised, s.riskiest)"},
	{"a conflict costs an attempt", "writeback", "attempts", "internal/run/writeback/series.go", "err := s.lose(w, err)", "_ = s.lose(w, err)"},
	{"an unclear call is repeated", "effects,lose,kill", "repeat", "effect/perform.go", "if !begun {", "if !begun && false {"},
	{"the provider is asked while a call is on its way", "effects,slow,late,lose,timeout,long", "repeat", "effect/ask.go", "early > 0 {", "early > 0 && false {"},
	{"a worker that has a turn ignores a pause", "effects,rate", "rate", "worker/effect_rate.go", "rate.Pause() > 0 || w.stopped()", "rate.Pause() < 0 || w.stopped()"},
	{"an idle worker ignores that a message is due", "flaky", "liveness|progress", "worker/parked.go", "return due, keys ||", "return false, keys ||"},
	{"a question and a call share a turn", "effects,rate,lose", "rate", "effect/ask.go", "if p.effect.rates != nil {", "if false {"},
	{"a pause of all calls costs an attempt", "effects,rate", "attempts", "worker/internal/blame/blame.go", "case is(callerror.ErrThrottled),", "case false,"},
	{"the relay doesn't look for rows that were committed late", "outbox,slow,late", "liveness", "outbox/relay_recheck.go", "l.recheck.next(l.front, now)\n\tif !due {", "l.recheck.next(l.front, now)\n\tif !due || true {"},
	{"a publication that timed out counts as sent", "outbox,slow,silent", "early sent", "outbox/relay_publish.go",
		"\t\t\terrs[i] = err\n", "\t\t\tif !errors.Is(err, context.DeadlineExceeded) {\n errs[i] = err\n}\n"},
	{"a hang-up is always an outage", "outbox,hangup", "liveness", "outbox/relay_suspect.go", "return hungUp == 1 || allStandOut", "return hungUp < 0 && allStandOut"},
	{"a hang-up costs the whole call an attempt", "outbox,hangup", "hang-up", "outbox/relay_suspect.go", "if errors.Is(err, broker.ErrHungUp) {", "if errors.Is(err, broker.ErrHungUp) {\nif true {\nreturn true\n}"},
	{"a freeze is reported as lost lanes", "outbox,freeze", "false warning", "outbox/relay_lease.go", " || l.health.standstill().Recovering() {", " {"},
	{"free lanes wait for the next renewal", "outbox,stop", "free lane", "outbox/relay_lease.go", "if w.FreeLanes {", "if false {"},
	{"a relay stays unhealthy after an outage", "outbox,outage", "relay's health", "outbox/relay_health.go", "\tl.health.end(t)\n", ""},
	{"a relay with another destination is admitted", "outbox,mistakes", "destination", "internal/records/destinations/compare.go", "return len(c.elsewhere) > 0 ||", "return false &&"},
	{"a relay needs all recorded addresses", "outbox,kill,stop", "ended", "internal/records/destinations/compare.go", "return slices.Contains(b.To, hash) })", "return slices.Contains(b.To, hash) }) && len(a.To) == len(b.To)"},
	{"a failed row doesn't hold its key", "outbox,flaky,refuse", "order: r", "outbox/relay_results.go", "Hold: e.sequence != nil}", "Hold: false}"},
	{"Hold overwrites an applied message", "flaky,copy,leases,late,slow,lose", "twice|repeat", "store/memstore/hold.go", "state := s.claims[k].state", "state := s.claims[k].state; if state == yekbar.StateApplied { s.hold(k, h); held = true; return nil }"},
	{"an ignored message keeps its claim", "sameid", "dead", "ignored.go", "if ignoredByConfig {\n\t\treturn true", "if ignoredByConfig {\n\t\treturn false"},
	{"an ignored message is parked", "sameid,tombstones,limit", "ignored", "worker/hold.go", "return j.parked == nil && j.message != nil &&", "return false &&"},
	{"an ignored claim lets a message pass its held key", "sameid,flaky,poison", "order: m", "internal/parts/claims/reader.go", "if known && messageids.IsIgnored(c.Result) {", "if false && messageids.IsIgnored(nil) {"},
	{"a worker with a hanging function is healthy", "hanging", "hanging", "worker/health.go", `all["function"] = err`, ""},
	{"a message is acknowledged before its handler runs", "", "early ack", "worker/attempt.go", "\ta.began = time.Now()\n", "\ta.began = time.Now()\nif d := a.tried[0].delivery; d != nil {\n_ = d.Ack(ctx)\n}\n"},
	{"an unknown COMMIT counts as done", "lose", "early ack", "worker/attempt_end.go", "case r.Err == nil:", "case r.Err == nil || errors.Is(r.Err, yekbar.ErrCommitUnknown):"},
	{"an outage counts as an attempt", "outage,refuse", "attempts", "worker/internal/blame/blame.go", "case Unavailable(err) && !lostConnection:", "case Unavailable(err) && false:"},
	{"the held keys are not read again when keys move", "flaky,poison,stop,leases", "order: m", "worker/order_held_keys.go", "if !slices.ContainsFunc(jobs,", "if true || !slices.ContainsFunc(jobs,"},
	{"with many held keys, those of new deliveries are not read", "burst,flaky,poison", "order: m", "worker/order_held_keys.go", " && !w.keys.held.IsPartial() {\n\t\treturn true", " {\n\t\treturn true"},
	{"the worker doesn't read the key of the payload", "payload,flaky", "order: m|false warning", "worker/job.go", "\t\tj.message = w.consumer.Describe(j.message)\n", ""},
	{"only the first tenant of a batch is checked", "foreign", "foreign", "attempt.go", "a.checkTenants(ctx, fresh)", "a.checkTenants(ctx, fresh[:1])"},
	{"types are not compared", "conflict,types", "early ack|lost", "envelope.go", "if typesCompare && !wasIgnored &&", "if false && typesCompare && !wasIgnored &&"},
	{"origins are not compared", "conflict,origins", "early ack|lost", "envelope.go", "return inOrigin, hashesDiffer(e.origin, stored.origin)", "return inOrigin, false"},
	{"the claim of a held message has no envelope", "conflict,types,flaky,poison", "early ack|lost", "store/memstore/hold.go", "envelope: h.Envelope(), ", ""},
	{"an ignored message needs an ID", "tombstones", "liveness", "result.go", "if ignores(it.skip) &&", "if false &&"},
	{"no message is parked behind its key", "flaky,poison", "order: m", "worker/order_held_keys.go", "return w.orderedByKey(j) && w.keys.held.Has(j.message.OrderingKey)", "return false"},
	{"a dead message is overtaken", "permanent", "order: m", "worker/order_held_keys.go", "return w.config.DeadKeys == HoldKey && w.keepsOrder(j)", "return false"},
	{"a dead effect is overtaken", "effects,permanent,lose", "order: e", "worker/order_held_keys.go", "return w.config.DeadKeys == HoldKey && w.keepsOrder(j)", "return w.config.DeadKeys == HoldKey && w.keepsOrder(j) && !w.performsEffects()"},
	{"a dead row of the outbox is overtaken", "outbox,permanent,poison", "order: r", "outbox/relay_results.go", "s.Hold && !l.config.GoOn", "false"},
	{"by default, one process keeps no order", "flaky", "order: m", "worker/worker.go", "w.order = ByKey", "w.order = Unordered\nif w.getsWholeKeys() {\nw.order = ByKey\n}"},
	{"a conflict holds its key", "conflict", "blocked", "worker/order_held_keys.go", "reason == yekbar.ReasonConflict || ", ""},
	{"messages fail because they can't share a transaction", "lasting", "attempts", "process_batch.go", "case concernsAll(err):", "case concernsAll(err), c.WhyAlone() != nil:"},
	{"messages fail because their adaptive batch gave way", "crowded", "attempts", "process_batch.go", "case concernsAll(err):", "case concernsAll(err), items[0].claim.Yield > 0 && errors.Is(err, ErrTransient):"},
	{"counts are added again after a failed write", "refuse,lose", "minutes", "internal/records/minutes/totals.go", "\t\tif err := save(some); err != nil {\n", "\t\tif err := save(some); err != nil {\nt.samples = append(t.samples, t.last)\n"},
	{"a link outlives its transaction", "links,outbox,flaky", "links", "store/memstore/trail.go", "t.links = append(t.links,", "t.s.links = append(t.s.links,"},
	{"a key doesn't lead to an applied message", "links", "links", "item.go", "\tit.claim.setKeys(it.message)\n", ""},
	{"a bulk replay applies a conflict", "conflict,operator", "twice|revived", "process_conflict.go", `replay.inBulk = entry.Batch != ""`, "replay.inBulk = false"},
	{"a message that was claimed ahead is forgotten", "flaky", "progress|liveness|leak", "worker/queue.go", "if b.ahead != nil {", "if false {"},
	{"a batch stores only the first version of an entity", "versions", "version", "attempt_entity.go", "a.raise(ctx, session, further)", "a.raise(ctx, session, nil)"},
	{"a message that fails in a batch leaves its version", "versions,flaky,poison", "version", "call_handler.go", "return order, handlerCalls{attempt: a}, err", "return order, newHandlerCalls(a), err"},
	{"two transactions have the same entity", "versions,slow", "version", "store/memstore/entities.go", "if ended == nil {", "if ended == nil || true {"},
	{"erasing leaves the copies", "erase,operator,permanent", "erased", "store/memstore/erase.go", "if s.keyOf(e) == k && hasContent(e) {", "if s.keyOf(e) == k && false {"},
	{"a message expires while others wait behind it", "erase,permanent", "expired", "store/memstore/erase.go", "case h.Ordered && ", "case false && "},
	{"the table of attempts gets errors without their time", "flaky,poison", "explained", "worker/failed.go", "own.Errors[len(own.Errors)-1])", `"the message failed")`},
	{"a stuck handler has no place", "stuck", "explained", "worker/stuck_handler.go", "\terr = withPlace(where, err)\n", ""},
	{"a panic's place is only in its text", "panic", "explained", "internal/records/errortext/data.go", ", Place: facts.Place}", "}"},
	{"on SQLite, a context outlives its handler in a batch", "", "table", "internal/run/handlertx/join.go", "cmp.Or(handler, at)", "cmp.Or(at, handler)"},
	{"a slow tenant takes all handlers", "tenants,burst", "progress", "worker/tenants.go", `j.tenant == "" || !w.tenants.IsSlow(j.tenant)`, "true"},
	{"a slow tenant's delivery gives way without being stored", "tenants,burst", "early ack", "worker/tenants.go", "return w.park(ctx, j, yekbar.ReasonSlowTenant, delay)", "return stored"},
	{"the turn of a slow tenant's message is not returned", "tenants,burst", "progress|liveness", "worker/tenants.go", "\ta.turn.EndForSlowTenant()\n", ""},
	{"the record of a call has no deadline", "effects", "silence|progress", "effect/perform.go", "context.WithTimeout(ctx, recordTimeout)", "context.WithCancel(ctx)"},
	{"a long request waits for a silent connection", "silent", "silence", "internal/run/wait/insist.go", "err := work(try)", "err := work(ctx)"},
	{"the search for victims has no time limit", "selfpause", "silence", "worker/pause_self.go", "\t// The search may read all claims,", "_, _ = w.findVictims(ctx, ids)\n//"},
	{"a stopping worker keeps trying a silent broker", "partition", "stop", "worker/run.go", "time.AfterFunc(limit,", "time.AfterFunc(time.Hour,"},
	{"a relay that has stood aside never comes back", "outbox,outage,silent", "progress|liveness", "outbox/relay_aside.go", "\tl.aside = nil\n", "if true {\nreturn\n}\n"},
	{"a goroutine is left", "", "leak", "worker/run.go", "\tdefer stopExtending()\n", "\tdefer stopExtending()\ngo func() { select {} }()\n"},

	{"a delivery is stored over another one's claim", "flaky,poison,copy,copies,leases,operator", "early ack|lost|correction|twice|unseen|revived", "worker/hold.go", "version := storage.Unclaimed", `version := yekbar.Version("")`},
	{"a person changes what a colleague has replayed", "operator,permanent,slow", "unseen", "store/memstore/operator.go", "s.checkVersion(k, version)", `s.checkVersion(k, "")`},
	{"a follower is parked before the message in front of it", "flaky,poison,limit,refuse", "order: m", "worker/queue.go", "if earlier.decision != acknowledge {", "if false {"},
	{"a stuck handler keeps what its attempt took", "stuck", "progress|liveness|leak", "worker/stuck_handler.go", "\tdefer a.release()\n", ""},
	{"a message is applied although its claim may be deleted", "retention", "twice|revived", "worker/too_old.go", "w.mayBeTooOld(j) && w.ownsID(j)", "false"},
	{"the producer's time doesn't count", "dated,retention,copy", "twice", "worker/too_old.go", "date = date.orEarlier(j.message.Time)", ""},
	{"an old copy is a conflict despite TreatAsDuplicate", "resent,retention,copy,dated", "dead", "worker/too_old.go", "w.consumer.Conflict(j.message, j.storedClaim(), claim)", "j.storedClaim().Conflict(claim)"},
	{"equal bytes make one dead letter", "placeless,nameless", "early ack", "worker/hold_by_content.go", "cmp.Or(serial, firstSerial), addressOf(m), raw", `"", "", raw`},
	{"a message without a type is claimed without a change", "fallback", "early ack|version", "ignored.go", "typeless && (leftAlone || ignores(err))", "typeless && ignores(err)"},
	{"a fallback without a change raises a version", "fallback,versions", "version|false warning", "ignored.go", "if it.leftAlone && !didWork {", "if false {"},
	{"an effect calls in a loaded dump", "restore,dump,effects", "copy", "worker/effect.go", "WatchForCopy(w.store)", "WatchForCopy(nil)"},
	{"a relay publishes in a loaded dump", "restore,dump,outbox", "copy", "outbox/relay_loop.go", "Store: r.store", "Store: nil"},
	{"a restored database is not noticed", "restore", "refusal", "worker/internal/restore/at_start.go", "|| maps.Equal(saved, current) {", "|| maps.Equal(saved, current) || true {"},
	{"a message that is too large to be stored is acknowledged", "large,poison,permanent", "early ack", "worker/too_large.go", "return jobResult{decision: d, finding: breaker.Answered}", "return jobResult{decision: acknowledge, finding: breaker.Answered}"},
	{"a message near the broker's delivery limit runs before it is stored", "limit,kill,killer", "limit", "worker/attempt_admit.go", `if j.nearLimit.Load() && j.id() != "" {`, "if false {"},
	{"a message near the delivery limit is stored before the one in front of it", "limit,kill,leases", "order: m", "worker/queue.go", "\tif j.key == \"\" {\n\t\treturn q.move(j, nil)", "\tif j.nearLimit.Load() && j.key != \"\" && len(q.lines[j.key]) > 1 {\nq.lines[j.key] = slices.Insert(q.lines[j.key], 1, j)\nq.behind++\nreturn nil\n}\n\tif j.key == \"\" {\n\t\treturn q.move(j, nil)"},
	{"a message without an ID gets one", "nameless", "guessed", "consumer_claim.go", "\tsource, id, err := c.config.ID.find(m)\n", "\tsource, id, err := c.config.ID.find(m)\nif id == \"\" {\nid, err = string(m.Payload), nil\n}\n"},
	{"a failed call of GraphQL is committed", "requests,graphql,flaky", "answer", "httpkey/failure.go", "return isGraphQL(r, requestBody)", "return false"},
	{"a key is forgotten when its route is widened", "requests,widened,lose", "twice", "httpkey/widened.go", "\t\t\treturn found", "\t\t\treturn \"\""},
	{"a caller that is nil is accepted", "requests,anonymous", "twice", "httpkey/caller.go", "\t\treturn errCallerIsNil", "\t\treturn nil"},
	{"a transaction gives one ID to two messages", "reuse,outbox", "reuse", "outbox/id_reused.go", "if reused {", "if reused && false {"},
	{"two consumers add one ID", "reuse,outbox", "reuse", "outbox/id_chosen.go", "if first.consumer == this.consumer {", "if true {"},
	{"a message takes the effect of another one", "reuse,effects", "reuse", "effect/borrowed.go", "if hasNoAuthor && !isWholeIdentity {", "if hasNoAuthor && !isWholeIdentity && false {"},
	{"a request is answered although its COMMIT failed", "requests,lose,refuse", "answer", "httpkey/handler.go", "\tcase err != nil:\n\t\th.answerError(w, x, err)\n", "\tcase err != nil && x.answer != nil:\nx.answer.send(w)\ncase err != nil:\n\t\th.answerError(w, x, err)\n"},

	{"Cancel counts without its COMMIT", "timers,flaky,poison,permanent", "lost", "store/memstore/timers.go", "t.timers = append(t.timers, timerChange{k, h})", "t.timers = append(t.timers, timerChange{k, h})\nif h == nil {\nt.s.changeTimers([]timerChange{{k, h}})\n}"},
	{"Cancel leaves the timer", "timers", "replaced timer", "store/memstore/timers.go", "case s.claims[c.key].state != yekbar.StateApplied:", "case false:"},
	{"a timer fires in the version that was leased", "timers,slow", "replaced timer", "internal/parts/timers/gate.go", "h.Version += storage.HoldVersion(h)", "h.Version = storage.AnyVersion"},
	{"Set doesn't wait for a firing", "timers,burst,slow", "replaced timer|lost", "store/memstore/timers.go", "case f.tx != t:", "case false:"},
	{"a timer that has fired can't be set again", "timers", "lost", "store/memstore/timers.go", "\t\tcase c.timer != nil:\n", "case c.timer != nil && s.claims[c.key].state == yekbar.StateApplied:\ncase c.timer != nil:\n"},
	{"a timer that has fired stays", "timers", "twice|replaced timer", "store/memstore/commit.go", "\t\tt.s.claims[k] = c\n", "if t.s.held[k].Reason == yekbar.ReasonTimer {\ncontinue\n}\nt.s.claims[k] = c\n"},
	{"a timer that a person has restored fires at once", "timers,operator", "early timer", "internal/parts/timers/gate.go", "\t\t\tverdicts[h] = awaitsTime\n", ""},
	{"a timer doesn't wait for the broker's backlog", "timers,outage", "overtaking timer", "worker/backlog.go", "return settled && err == nil,", "return (settled || true) && err == nil,"},
	{"a timer ignores the other processes", "timers,window,long", "overtaking timer", "worker/backlog_peers.go", "if isPeer && runs &&", "if false && isPeer && runs &&"},
	{"a process without the consumer fires its timers", "timers,outage,flaky", "overtaking timer|timer before", "internal/parts/timers/gate.go", "case err != nil, name == \"\":", "case err != nil, !isHere:"},
	{"a timer doesn't wait for its key", "timers,flaky,poison", "timer before its key", "internal/parts/timers/consumer.go", "if slices.ContainsFunc(keysOf(h), held.has) {", "if false {"},
	{"a timer doesn't wait for a message without a key", "timers,flaky,poison", "timer before its key", "internal/parts/timers/consumer.go", "return found && keyless.First", "return false && found && keyless.First"},
	{"a timer that a request has set waits for nobody", "timers,requests,flaky,poison", "overtaking timer|timer before", "internal/parts/timers/gate.go", "for name := range g.workers {", "for name := range (Consumers{}) {"},
	{"a timer that a timer has set forgets its consumer", "timers,flaky,poison", "overtaking timer|timer before", "internal/parts/timers/set.go", "consumer = cause.Message.Header.Get(headers.TimerConsumer)", `consumer = ""`},
	{"all firings of a key derive the same IDs", "timers,outbox,effects", "timer's IDs", "internal/parts/timers/fire.go", ".Seed = m.ID", `.Seed = ""`},
	{"a timer that is set again looks like a restore", "timers", "false alarm|ended", "worker/restore.go", "return !w.firesTimers()", "return true"},
	{"a timer that fires again after a restore repeats its calls", "timers,restore,effects", "repeat", "internal/parts/timers/restore.go", "if state == nil ||", "if true ||"},
	{"a recovery waits for timers", "timers,restore", "recovery", "internal/operator/recovering/backlog_round.go", "if operate.IsTimer(c) {", "if false {"},

	{"push confirms a message that was given back", "push,stop,outage", "early ack", "push/delivery.go", "d.settle(ctx, result)", "d.settle(ctx, nil)"},
	{"push hides the age of a message", "push,retention", "twice|revived", "push/delivery.go", "return d.item.ReceivedAt", "return d.call.arrivedAt"},
	{"a handler's conflict is taken for that of its message", "effects,reuse", "dead", "worker/internal/blame/blame.go", "mark.HasOwn[*yekbar.ConflictError](err)", "errors.As(err, new(*yekbar.ConflictError))"},
	{"a stand-in is deleted although its message has no claim", "window,timeout,stuck,kill", "lost|early ack|liveness", "store/memstore/stand_in.go", "if !hasClaim {", "if false {"},
	{"a failed message stays behind the followers of its stand-in", "window,long,timeout,flaky", "order: m", "store/memstore/stand_in.go", "min(h.Position, standIn.Position)", "h.Position"},
	{"a webhook waits until its sender gives up", "webhooks,flaky,poison", "webhook", "worker/overdue.go", "if joinsItsKey || !w.mayWait(j, 0) {", "if joinsItsKey {"},
	{"handlers wait for overdue webhooks", "webhooks,flood", "overload", "worker/queue_near_limit.go", "j.fewDeliveriesLeft || !j.isOverdue()", "true"},
	{"a webhook ends with its lease", "webhooks,flood", "lost", "worker/overdue.go", "return jobResult{decision: retryHere(lockedBackoff.Pause(j.timesLocked)), locked: true}", "return jobResult{decision: giveBack(0)}"},
	{"a webhook is stored with its token", "webhooks", "webhook", "worker/hold.go", "*w.consumer.Storable(j.message)", "*j.message"},
	{"webhooks are refused in a pause", "webhooks", "webhook|lost", "worker/worker.go", "KeepReceiving(w.sourceCannotWait())", "KeepReceiving(false)"},

	{"the last attempt is announced too early", "last,poison", "last", "worker/last_attempt.go", "number >= w.config.MaxAttempts", "number+1 >= w.config.MaxAttempts"},
	{"a self-pause has last attempts", "last,selfpause,flaky", "last", "worker/last_attempt.go", "return !w.failingHandler.PausesWith(j.id())", "return true"},
	{"a message dies although its handler was told of another attempt", "last,selfpause,poison,copies", "last", "worker/failed.go", " && !j.toldNotLast", ""},

	{"a redelivery never becomes a suspect", "killer", "liveness", "worker/crash_marker.go", "earlier.Running || earlier.Crashed > 0", "earlier.Crashed < 0"},
	{"a copy in a live process counts as a crash", "copies,poison,long", "crash", "worker/crash_signature.go", "if !isOwnRecord && !a.w.findSignature(ctx, j) {", "if false {"},
	{"probes stay slow in a burst of failures", "burst,selfpause,poison", "progress", "worker/internal/breaker/probe.go", "r.Finding == SelfPaused && messages < LongestBurst", "false"},
	{"the effects of a dead process wait for minutes", "effects,kill", "progress", "worker/effect_lease.go", "renewEvery + time.Second", "3*time.Minute"},
	{"a worker that has stood aside never receives again", "outage,silent,long", "progress|liveness", "worker/give_back.go", "if w.takesClaim(ctx, sample) {", "if w.takesClaim(ctx, sample) && false {"},

	{"a switched scope is accepted", "mistakes", "refusal", "internal/storage/settings/keys.go", "cmp.Or(c.scopeChange(next), c.idChange(next))", "c.idChange(next)"},
	{"an ID from another header is accepted", "mistakes", "refusal", "internal/storage/settings/keys.go", "cmp.Or(c.scopeChange(next), c.idChange(next))", "c.scopeChange(next)"},
	{"a fallback counts as another ID", "settings", "ended", "internal/run/messageids/places.go", "strings.HasPrefix(a, b) || strings.HasPrefix(b, a)", "strings.EqualFold(a, b)"},
	{"a forgotten rename is accepted", "mistakes", "refusal", "worker/internal/deploy/new_consumer.go", "if former {", "if former && false {"},
	{"TakesOver never lapses", "takeover,restore", "refusal", "worker/internal/restore/takeover.go", "if err != nil || !goesOn {", "if err != nil || !goesOn && false {"},
	{"ScopeGlobal counts as another scope", "settings", "ended|refusal", "worker/processor.go", " || sameFunc(c.Scope, yekbar.ScopeGlobal)", ""},
	{"a dropped rate gets no warning", "settings,rate,effects", "no warning", "internal/storage/settings/compare.go", "before.Rate && !now.Rate", "false"},
	{"a warning outlasts its rollback", "settings,rate,effects,versions", "false warning", "internal/storage/settings/compare.go", "delete(s.Changed, r.field)", ""},
	{"a rename doesn't wait for the old workers", "rename,copy", "rename|twice|repeat|order|version", "worker/internal/deploy/rename.go", "if former == nil {", "if true {"},
	{"a worker that was cut off goes on under its former name", "rename,freeze,outage,copy", "rename|twice|repeat|order|version", "worker/internal/operatorpause/operatorpause.go", "AnswerLasts = settings.RenameNotice - time.Second", "AnswerLasts = time.Hour"},
	{"late rows stay under a former name", "rename,effects", "progress|liveness", "worker/chores.go", "always, chore.Every(health.MoveLateEvery,", "false, chore.Every(health.MoveLateEvery,"},
	{"a rename forgets the settings", "rename,settings,versions", "no warning|false warning|refusal", "store/memstore/registry.go", "cmp.Or(c.settings, f.settings)", "cmp.Or(c.settings)"},
	{"a rename can't be reversed", "rename", "ended", "store/memstore/registry.go", "slices.Contains(r.FormerNames, c.renamedTo)", "false"},
	{"an old binary is accepted", "rename,mistakes", "refusal|ended", "store/memstore/registry.go", `case c.renamedTo != "":`, "case false:"},
	{"a rewind goes behind a takeover", "takeover", "refusal|twice", "internal/operator/recovering/rewind_takeover.go", "if certainlyUnclaimed {", "if certainlyUnclaimed && false {"},
	{"an early start makes the next one look restored", "takeover,kill,stop", "ended|false alarm", "worker/internal/restore/takeover.go", "if !mayBeLost {", "if !mayBeLost && len(saved) == 0 {"},
	{"an accepted gap leaves the stored positions", "skip", "false alarm|ended", "internal/storage/settings/gap.go", "SavePositions(ctx, consumer, to)", "SavePositions(ctx, consumer, saved)"},
	{"a reset counts as a restore", "reset", "false alarm|ended", "worker/internal/restore/gap_record.go", "at.IsZero() || err != nil", "at.IsZero() || true"},
	{"a cleared alarm leaves its pause", "skip,effects", "false alarm", "internal/operator/recovering/nothing_restored.go", "return x.endPauses(ctx, by)", "return nil"},
	{"a second consumer shares the queue", "mistakes", "refusal", "worker/internal/deploy/rivals.go", "Distinct == nil {", "Distinct == nil || true {"},
	{"other keys raise the alarm", "mistakes,settings", "false alarm", "worker/internal/restore/gap.go", "case !restored || remembered.OtherKeys(d.Present):", "case !restored && false:"},
	{"the alarm pauses no effect", "restore,effects", "no alarm", "worker/internal/restore/alarm.go", "if needsPause(c) {", "if false {"},
	{"a person can resume an effect during the alarm", "restore,effects", "open alarm", "internal/records/recovery/alarm.go", "c.Name == consumer && alarm.Holds(c)", "false"},
	{"only its pause keeps an effect from calling during the alarm", "restore,effects,survivor", "open alarm", "internal/records/recovery/alarm.go", "err == nil && s.Holds(effect)", "s.Holds(effect) && false"},
	{"a commit that the common read lacks counts as found", "restore,survivor", "no alarm", "worker/internal/restore/commits.go", "found[ids[i]]; known && commit.matches(stored)", "found[ids[i]]; !known || commit.matches(stored)"},
	{"a surviving worker raises no alarm", "restore,survivor", "no alarm", "worker/restore.go", "errors.Join(err, w.restore.RaiseAlarm(ctx))", "err"},
	{"effects start before the consumer's checks", "restore,effects", "no alarm", "service/run.go", "s.awaitConsumers(ctx)", ""},
	{"a recovery leaves the acknowledgements behind a position", "restore,flaky,long", "lost|false alarm|ended|order", "internal/operator/recovering/rewind_moves.go", "offsets.IsNumeric(position) && !goesBack", "offsets.IsNumeric(position) && !goesBack && false"},
	{"a recovery doesn't wait for the backlog", "restore,effects", "repeat", "internal/operator/recovering/finish.go", "if r.DryRun || x.options.IgnoreBacklog {", "if true {"},
	{"a round of the finish misses the parked messages", "restore,effects,flaky,traffic", "repeat|recovery", "internal/operator/recovering/backlog_round.go", "r.heldEnd = newest + 1", "r.heldEnd = min(newest, 1)"},
	{"a source moves on before its loss is stored", "trim,refuse,kill", "loss", "worker/internal/chore/lost_messages.go", "request.Unanswered(c.update(ctx)); failures++", "false; failures++"},
	{"a confirmation ends later losses too", "trim", "loss", "internal/records/losses/losses.go", "slices.Contains(confirmed, r.ID)", "len(confirmed) > 0"},
	{"a recovery trusts keys that may have changed", "restore,effects,generated", "repeat", "internal/operator/recovering/mark.go", "if waitsForCall && x.keysMayDiffer() {", "if waitsForCall && false {"},
	{"Repeat counts from the recovery, not from the backup", "restore,effects", "repeat", "internal/records/recovery/mark.go", "c.Calls++\n\t\tc.BegunAt = since", "c.Calls++\n\t\tc.BegunAt = c.Now"},
	{"a recovery leaves the alarm", "restore", "false alarm", "internal/storage/settings/loss.go", "WithOpenAlarm(all) {\n\t\terr :=", "WithOpenAlarm(all)[:0] {\n\t\terr :="},
	{"a new consumer or effect misses the pause", "pause,effects", "repeat|paused", "internal/records/recovery/state.go", `if err != nil || s.Stage == "" {`, "if true {"},
	{"a pause is missing from the metrics", "pause", "paused", "worker/internal/operatorpause/operatorpause.go", "s.lastActor.Store(&by)", ""},
	{"relays ignore the pause of everything", "pause,outbox", "paused", "internal/operator/operate/pause_all.go", "o.store.PauseRelays(ctx, true)", "nil"},
}

func (b plantedBug) plant(t *testing.T) string {
	path, err := overlay.Write(t.TempDir(), "../../..", overlay.Edit{File: b.file, Old: b.right, New: b.wrong})
	if err != nil {
		t.Errorf("%s: %v", b.name, err)
	}
	return path
}

// TestPlantedBugsFitTheCode tells at once when a change needs an entry above to be adapted.
func TestPlantedBugsFitTheCode(t *testing.T) {
	for _, b := range plantedBugs {
		b.plant(t)
	}
}

// TestPlantedBugsAreFound builds the simulation with one bug at a time.
func TestPlantedBugsAreFound(t *testing.T) {
	if testing.Short() {
		t.Skip("a long test; make test-long PART=planted runs it")
	}
	for _, b := range plantedBugs {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			test, folder := "TestSimulation", ".."
			if strings.HasPrefix(b.name, "on SQLite") { // memstore lacks the feature
				test, folder = "TestSQLiteSimulation", "../sqlite"
			}
			search := exec.CommandContext(t.Context(), "go", "test", "-overlay", b.plant(t), "-vet=off", "-timeout=55m", "-run=^"+test+"$", folder,
				"-seeds=50000", "-with="+b.needs, "-failures=1", "-rules="+b.rules)
			out, _ := search.CombinedOutput() // it must fail

			found := regexp.MustCompile(`seed \d+: (` + b.rules + `).*`).Find(out)
			t.Logf("%s", found)
			if found == nil {
				t.Errorf("the simulation reports no violation of %q:\n%.3000s", b.rules, out)
			}
		})
	}
}
