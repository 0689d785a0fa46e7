package redisbroker

import (
	"context"
	"crypto/sha1"
	"encoding/hex"

	"github.com/redis/go-redis/v9"
)

// A pending entry has an owner and a count of deliveries. Together they identify a
// delivery: a consumer that claims the entry changes the owner, and each new delivery
// raises the count. XACK and XCLAIM check neither, so these scripts do.

// Answers of the scripts about a delivery.
const (
	answerDone = 1
	answerGone = 0  // the entry is not pending: it was acknowledged
	answerLost = -1 // the entry is pending, but this is not its latest delivery
)

// luaNoGroup begins each script that may find no group. noGroup(answer) returns the answer
// to give. A replica that has no data yet has no group either. So noGroup tries a write
// that changes nothing, and returns the error if the server refuses it.
const luaNoGroup = `
local function noGroup(answer)
  local write = redis.pcall('XACK', KEYS[1], ARGV[1], '0-1')
  if type(write) == 'table' and write.err then return write end
  return answer
end
`

// luaNotOwned begins each script about deliveries. notOwned returns the script's answer, or
// nil if the delivery still has the entry. exists reports whether the stream still has an
// entry.
const luaNotOwned = luaNoGroup + `
local function notOwned(group, consumer, id, count)
  local p = redis.pcall('XPENDING', KEYS[1], group, id, id, 1)
  if p.err then return noGroup(p) end
  if #p == 0 then return 0 end
  if p[1][2] ~= consumer or p[1][4] ~= tonumber(count) then return -1 end
  return nil
end
local function exists(id) return #redis.call('XRANGE', KEYS[1], id, id) > 0 end
`

// luaFields turns the names and values of an answer of XINFO into a table.
const luaFields = `
local function fields(answer)
  local f = {}
  for i = 1, #answer, 2 do f[answer[i]] = answer[i+1] end
  return f
end
`

// luaGroup begins each script about the group's state. group returns its fields, or an
// error.
const luaGroup = luaNoGroup + luaFields + `
local function group()
  if redis.call('EXISTS', KEYS[1]) == 0 then return noGroup(redis.error_reply('NOGROUP No such key')) end
  local groups = redis.pcall('XINFO', 'GROUPS', KEYS[1])
  if groups.err then return groups end
  for _, g in ipairs(groups) do
    local f = fields(g)
    if f.name == ARGV[1] then return f end
  end
  return noGroup(redis.error_reply('NOGROUP No such consumer group'))
end
`

// luaGap reports whether unread entries may have been trimmed. That is not so while the stream
// has an entry that the group has read. It leaves errors to the read that follows.
const luaGap = luaGroup + `
local function mayHaveGap()
  local ok, g = pcall(group)
  if not ok or g.err then return false end
  local delivered = g['last-delivered-id']
  local older = redis.pcall('XRANGE', KEYS[1], '-', delivered, 'COUNT', 1)
  if older.err or #older > 0 then return false end

  local info = redis.pcall('XINFO', 'STREAM', KEYS[1])
  if info.err then return false end
  local s = fields(info)
  if s.length == 0 then return s['last-generated-id'] ~= delivered end
  return (s['entries-added'] or 0) - (g['entries-read'] or 0) > s.length
end
`

// luaSize returns the bytes of an entry's fields.
const luaSize = `
local function size(entry)
  local n = 0
  for _, text in ipairs(entry[2]) do n = n + #text end
  return n
end
`

var (
	// readScript reads new entries until they have a number of bytes. XREADGROUP has no such
	// limit, so it gets one at a time. Arguments: group, consumer, how many, bytes. With one
	// more argument it returns a text instead, if entries may be missing ahead of the group.
	readScript = newScript(luaSize + luaGap + `
if ARGV[5] and mayHaveGap() then return 'gap' end
local out, most, room = {}, tonumber(ARGV[3]), tonumber(ARGV[4])
while #out < most and room > 0 do
  local streams = redis.pcall('XREADGROUP', 'GROUP', ARGV[1], ARGV[2], 'COUNT', '1', 'STREAMS', KEYS[1], '>')
  if not streams then break end
  if streams.err then return streams end
  local entry = streams[1][2][1]
  if not entry then break end
  out[#out+1] = entry
  room = room - size(entry)
end
return out`)

	// ackScript acknowledges an entry. Arguments: group, consumer, entry ID, count of
	// deliveries.
	ackScript = newScript(luaNotOwned + `
local no = notOwned(ARGV[1], ARGV[2], ARGV[3], ARGV[4])
if no then return no end
redis.call('XACK', KEYS[1], ARGV[1], ARGV[3])
return 1`)

	// extendScript resets an entry's idle time. Arguments: group, consumer, entry ID, count
	// of deliveries. JUSTID keeps the count. A trimmed entry is not changed, because since
	// Redis 7.0 XCLAIM removes it from the pending list.
	extendScript = newScript(luaNotOwned + `
local no = notOwned(ARGV[1], ARGV[2], ARGV[3], ARGV[4])
if no then return no end
if exists(ARGV[3]) then
  redis.call('XCLAIM', KEYS[1], ARGV[1], ARGV[2], 0, ARGV[3], 'JUSTID')
end
return 1`)

	// returnScript gives entries to another owner, with an idle time after which their
	// leases end. Arguments: group, consumer, new owner, idle time in ms, then ID and count
	// of deliveries of each entry. It returns an answer for each.
	returnScript = newScript(luaNotOwned + `
local answers = {}
for i = 5, #ARGV, 2 do
  local a = notOwned(ARGV[1], ARGV[2], ARGV[i], ARGV[i+1])
  if type(a) == 'table' then return a end
  if not a then
    if exists(ARGV[i]) then
      redis.call('XCLAIM', KEYS[1], ARGV[1], ARGV[3], 0, ARGV[i], 'IDLE', ARGV[4], 'JUSTID')
    end
    a = 1
  end
  answers[#answers+1] = a
end
return answers`)

	// claimScript claims entries that were idle for a lease. Arguments: group, consumer,
	// lease in ms, how many to look at, how many to return, bytes, then IDs to skip. It
	// returns the ID, the count of deliveries and the fields of each. A trimmed entry has no
	// fields, and is not changed.
	claimScript = newScript(luaNoGroup + luaSize + `
local due = redis.pcall('XPENDING', KEYS[1], ARGV[1], 'IDLE', ARGV[3], '-', '+', ARGV[4])
if due.err then return noGroup(due) end
local skip = {}
for i = 7, #ARGV do skip[ARGV[i]] = true end
local out, room = {}, tonumber(ARGV[6])
for _, p in ipairs(due) do
  if #out < tonumber(ARGV[5]) and room > 0 and not skip[p[1]] then
    local entry = redis.call('XRANGE', KEYS[1], p[1], p[1])
    if #entry == 0 then
      out[#out+1] = {p[1], p[4]}
    else
      redis.call('XCLAIM', KEYS[1], ARGV[1], ARGV[2], 0, p[1], 'RETRYCOUNT', p[4]+1, 'JUSTID')
      out[#out+1] = {p[1], p[4]+1, entry[1][2]}
      room = room - size(entry[1])
    end
  end
end
return out`)

	// removeScript removes consumers without pending entries, and returns their names.
	// Arguments: group, prefix of the names, idle time in ms, a name to keep. Removing a
	// consumer also removes its pending entries, so the check and the removal must be one
	// step.
	removeScript = newScript(luaFields + `
if redis.call('EXISTS', KEYS[1]) == 0 then return {} end
local consumers = redis.pcall('XINFO', 'CONSUMERS', KEYS[1], ARGV[1])
if consumers.err then return consumers end
local removed = {}
for _, c in ipairs(consumers) do
  local f = fields(c)
  if f.pending == 0 and f.idle >= tonumber(ARGV[3]) and f.name ~= ARGV[4] and string.sub(f.name, 1, #ARGV[2]) == ARGV[2] then
    redis.call('XGROUP', 'DELCONSUMER', KEYS[1], ARGV[1], f.name)
    removed[#removed+1] = f.name
  end
end
return removed`)

	// positionScript returns the ID of the first pending entry, or false, and the ID of the
	// last delivered one. Argument: group. IDLE 0 makes it fail before Redis 6.2, so that
	// no source starts there.
	positionScript = newScript(luaGroup + `
local g = group()
if g.err then return g end
local first = redis.call('XPENDING', KEYS[1], ARGV[1], 'IDLE', 0, '-', '+', 1)
return {first[1] and first[1][1] or false, g['last-delivered-id']}`)

	// rewindScript moves the group back to a position. Arguments: group, position, the ID
	// before it. Pending entries from the position on leave the pending list, because they
	// will be read as new ones. Trimmed entries stay in it, so that they are reported.
	rewindScript = newScript(`
local at = ARGV[2]
while true do
  local page = redis.pcall('XPENDING', KEYS[1], ARGV[1], at, '+', 500)
  if page.err then return page end
  for _, p in ipairs(page) do
    if #redis.call('XRANGE', KEYS[1], p[1], p[1]) > 0 then
      redis.call('XACK', KEYS[1], ARGV[1], p[1])
    end
    at = '(' .. p[1]
  end
  if #page < 500 then break end
end
return redis.call('XGROUP', 'SETID', KEYS[1], ARGV[1], ARGV[3])`)
)

// A script runs in the server as one step, so that no other command runs in between.
type script struct{ lua, sha string }

func newScript(source string) script {
	sum := sha1.Sum([]byte(source)) //nolint:gosec // the server identifies scripts by it
	return script{source, hex.EncodeToString(sum[:])}
}

// run calls the script for one key. It sends the source if the server does not know the
// script, as after a restart.
func (s script) run(ctx context.Context, c redis.UniversalClient, key string, args ...any) (any, error) {
	reply, err := call(ctx, c, append([]any{"EVALSHA", s.sha, 1, key}, args...)...)
	if codeOf(err) == codeNoScript {
		reply, err = call(ctx, c, append([]any{"EVAL", s.lua, 1, key}, args...)...)
	}
	return reply, err
}
