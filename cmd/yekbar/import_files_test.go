package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// imported imports a file for a new consumer. It returns its claims, with their times in
// the past, such as "a 2025-03-04T10:15:00".
func (s *shop) imported(consumer, file, flags string) (claims string, r result) {
	s.t.Helper()
	r = s.call(file, strings.Fields("import --file - --id-column message_id --new --reason move --consumer "+consumer+" "+flags)...)
	err := s.db.QueryRow(`SELECT COALESCE(group_concat(message_id || IIF(processed_at < '2026', ' ' || substr(processed_at, 1, 19), ''), ', ' ORDER BY message_id), '')
		FROM yekbar_processed_messages WHERE consumer_name = ?`, consumer).Scan(&claims)
	if err != nil {
		s.t.Fatal(err)
	}
	return claims, r
}

type importCase struct {
	file, flags string
	status      int
	claims      string
	said        string
}

func wantImports(t *testing.T, cases []importCase) {
	t.Helper()
	s := newShop(t)
	for i, c := range cases {
		claims, r := s.imported("c"+strconv.Itoa(i), c.file, c.flags)
		if claims != c.claims || r.status != c.status || !strings.Contains(r.stdout+r.stderr, c.said) {
			t.Errorf("%.200q %s: exit status %d and the claims %.200q; want %d, %q and the text %q", c.file, c.flags, r.status, claims, c.status, c.claims, c.said)
		}
	}
}

func TestImportReadsTimesAsSpreadsheetsWriteThem(t *testing.T) {
	t.Parallel()
	const at, both = "--time-column at ", "a 2025-03-04T10:15:00, b 2025-12-20T22:05:00"
	file := func(a, b string) string { return "message_id;at\na;" + a + "\nb;" + b + "\n" }
	wantImports(t, []importCase{
		{file("04.03.2025 10:15:00", "20.12.2025 22:05:00"), at, 0, both, "are read as 4 March 2025"},
		{file("04/03/2025 10:15:00", "20/12/2025 22:05:00"), at, 0, both, ""},
		{file("3/4/25 10:15 AM", "12/20/25 10:05 PM"), at, 0, both, ""},
		{file("2025/03/04 10:15:00", "20 Dec 2025 22:05:00"), at, 0, both, ""},
		{file("45720,4270833333", "46011,9201388889"), at, 2, "", "format the column as a date"},
		{file("04/03/2025 10:15", "05/03/2025"), at, 2, "", "Add --date-order dmy or mdy"},
		{file("04/03/2025 10:15", "05/03/2025"), at + "--date-order mdy", 0, "a 2025-04-03T10:15:00, b 2025-05-03T00:00:00", ""},
		{file("04/03/2025", "20/12/2025"), at + "--date-order mdy", 2, "", "all dates fit dmy"},
		{file("12/20/2025", "20/12/2025"), at, 2, "", "dates in different orders"},
		{file("1741083300", "1766268300000"), at + "--time-unit ms", 3, "b 2025-12-20T22:05:00", "--time-unit is wrong"},
		{file("0001-01-01 00:00:00", "2025-12-20T23:05:00+0100"), at, 3, "b 2025-12-20T22:05:00", "stands for no time"},
	})
}

func TestImportReadsValuesAsPeopleSpellThem(t *testing.T) {
	t.Parallel()
	const done, who = "--done-column status --done-value ", "--consumer-column who --consumer-value stock"
	wantImports(t, []importCase{
		{"message_id,status\na,HANDLED\nb, handled \nc,Incoming\nd,Handled2\n", done + "Handled", 3, "a, b", `but "Handled2"`},
		{"message_id,status\na,TRUE\nb,t\nc,1\nd,WAHR\ne,FALSE\nf,2\ng,\n", done + "true", 3, "a, b, c", `but "WAHR"`},
		{"message_id,status\na,F\nb,N\n", done + "F", 3, "a", ""},
		{"message_id,who\na,STOCK\nb,stock\nc,stok\n", who, 0, "a, b", `1 row with who "stok": ignored`},
		{"message_id,who\na,STOCK\nb,stock\n", who + " --as-is", 0, "b", ""},
		{"message_id\n1.23457E+17\n1.2345678901234568e+17\n#NAME?\n123456789012345000\nb\n", "", 3, "b", "4 refused"},
		{"message_id\n123456789012345000\n123456789012345001\n", "", 0, "123456789012345000, 123456789012345001", ""},
	})
}

const listOfIDs = "--columns message_id"

// Each of these files would make claims that match no message.
func TestImportRefusesDoubtfulFiles(t *testing.T) {
	t.Parallel()
	const expanded = "-[ RECORD 1 ]---\nmessage_id | o-1\nat         | 7\n"
	var cases []importCase
	for _, c := range []struct{ file, flags, said string }{
		{"o-1,\no-2,\no-3\n", listOfIDs, `line 1: the ID "o-1," ends with a separator`},
		{"message_id\no-1;\n", "", "ends with a separator"},
		{"\"o-1\",\n\"o-2\"\n", listOfIDs, "line 1: a quote is not closed, or text follows"},
		{"'o-1'\n'o-2'\n", listOfIDs, "is in quotes"},
		{"Inbox\nmessage_id,n\no-1,1\n'o-2',2\n", "", `line 4: the ID "'o-2'" is in quotes`},
		{"('o-1',)\n", listOfIDs, "is in quotes"},
		{"b'o-1'\n", listOfIDs, "is in quotes"},
		{"message_id\n=\"007\"\n", "", "a value contains a quote"},
		{"- o-1\n- o-2\n", listOfIDs, "bullet or number"},
		{"1) o-1\n2) o-2\n", listOfIDs, "bullet or number"},
		{" 1) \"o-1\"\n 2) \"o-2\"\n", listOfIDs, "redis-cli --raw"},
		{"127.0.0.1:6379> SMEMBERS done\n1) \"o-1\"\n", listOfIDs, "redis-cli --raw"},
		{"```json\n[\"o-1\"]\n```\n", "", "code fence"},
		{"(empty array)\n", listOfIDs, "redis-cli --raw"},
		{expanded, "", "psql -x"},
		{expanded, listOfIDs + " --as-is", "psql -x"},
		{"*** 1. row ***\nmessage_id: o-1\n", listOfIDs, "mysql --batch"},
		{"message_id|o-1\nat|7\n\nmessage_id|o-2\nat|8\n", "", "--csv instead of -x"},
		{"message_id|o-1\nat|7\n\nmessage_id|o-2\nat|8\n", listOfIDs, "--csv instead of -x"},
		{"message_id,at\no-1,7\nat,message_id\n8,o-2\n", "", "line 3: it has the name of a column"},
		{" id\n-----\n o-1\n", listOfIDs, "leave out --columns"},
		{"o-1\t7\n", listOfIDs, "several columns"},
		{" o-1 | 7\n", listOfIDs, "several columns"},
		{"o-1,7\no-2,8\n", listOfIDs, "name them all in --columns"},
		{"o-1|2026-01-02 03:04:05\n", listOfIDs, "name them all in --columns"},
		{"Processed orders\no-1\no-2\n", listOfIDs, "looks like a title"},
		{"message_id\no-1\no-2\nTime: 0.3 ms\n", "", "looks like a remark"},
		{"message_id,n\no-1,1\nTotal,1\n", "", "a row of totals"},
		{"message_id\n999\n\"1,001\"\n", "", `"1,001" looks like a number that a spreadsheet has formatted`},
		{"1,001\n1,002\n", listOfIDs, "a spreadsheet has formatted"},
		{`[{"message_id": 1001.0}]`, "", "a spreadsheet has formatted"},
	} {
		cases = append(cases, importCase{c.file, c.flags, 2, "", c.said})
	}
	wantImports(t, cases)
}

func TestImportRepairsNoID(t *testing.T) {
	t.Parallel()
	wantImports(t, []importCase{
		{"message_id\n1001.0\n\"1,002\"\n'a'\n", "--as-is", 0, "'a', 1,002, 1001.0", ""},
		{"a,\n", listOfIDs + " --as-is", 0, "a,", ""},
		{"message_id,n\na ,1\n\" b\",2\nc,3\n", "", 3, "c", "white space"},
		{`[" a", "b"]`, "", 3, "b", "white space"},
		{`[" a"]`, "--as-is --dry-run", 0, "", `the first claims are " a"`},
		{"message_id,from\na,shop \n", "--source-column from", 3, "", "the source begins or ends with white space"},
	})
}

func TestImportDoubtsNoOrdinaryID(t *testing.T) {
	t.Parallel()
	var cases []importCase
	for _, ids := range [][]string{
		{"0198c5f2-7a1e-7000-8000-000000000001", "01ARZ3NDEKTSV4RRFFQ69G5FAV"},
		{"-1", "007", "1001", "1e5"},
		{"--x_Y", "-abc", "YWI+/w=="},
		{"1700000000000-0", "1700000000.000100"},
		{"12.0", "12.1"},
		{"192.168.100.200"},
		{"auth0|123", "auth0|456"},
		{"<a1@mail.example>", "https://shop.example/o?id=1#a", "urn:order:1"},
		{"Order 1", "Order 2", "Order 3"},
		{"O'Brien-1", "سفارش-۱"},
		{"sum", "z"},
	} {
		file := strings.Join(ids, "\n") + "\n"
		var keys []string
		for _, id := range ids {
			keys = append(keys, must.Get((&yekbar.Message{ID: id}).Identity()))
		}
		slices.Sort(keys)
		claims := strings.Join(keys, ", ")
		cases = append(cases, importCase{file, listOfIDs, 0, claims, ""}, importCase{"message_id\n" + file, "", 0, claims, ""})
	}
	wantImports(t, append(cases,
		importCase{"message_id\n\"a,1\"\n\"b,2\"\n", "", 0, "a,1, b,2", ""},
		importCase{"message_id\na\n", listOfIDs, 0, "a", ""},
		importCase{"message_id,who\na,stock\n'b',mail\n", "--consumer-column who --consumer-value stock", 0, "a", ""},
	))
}

func TestImportShowsTheFirstClaimsOfAFile(t *testing.T) {
	t.Parallel()
	wantImports(t, []importCase{
		{"d\nd\nc\nb\na\n", listOfIDs + " --dry-run", 0, "", `the first claims are "d", "c", "b". Check`},
		{"message_id,from\na,shop\n", "--source-column from --json", 0, "shop a", `the first claims are "a" from "shop"`},
		{"a|1\n", listOfIDs + " --dry-run", 0, "", `the first claims are "a|1"`},
	})
}

func TestImportGuessesNoEncoding(t *testing.T) {
	t.Parallel()
	wantImports(t, []importCase{
		{"message_id;Stra\xdfe\na;Zo\xeb\n", "", 0, "a", ""},
		{"message_id\na\nZo\xeb\n", "", 2, "", `line 3: the value of "message_id" is not UTF-8`},
		{"message_id\nZo\xeb\n", "--as-is", 2, "", "--encoding"},
		{"[{\"message_id\": \"Zo\xeb\"}]", "", 2, "", "--encoding"},
		{"[{\"message_id\": \"Zo\xeb\"}]", "--as-is", 2, "", "--encoding"},
		{"message_id\nZo\xeb\n", "--encoding Windows-1252", 0, "Zoë", ""},
		{"message_id\n\x83\x7c\n", "--encoding shift_jis", 0, "ポ", ""},
		{"message_id\nZoë\n", "--encoding utf-8", 0, "Zoë", ""},
		{"a\x00\n\x00", "--columns message_id", 2, "", "add --encoding utf-16le"},
		{"a\x00\n\x00", "--columns message_id --encoding utf-16le", 0, "a", ""},
		{"\ufeffmessage_id\nZoë\n", "--encoding windows-1252", 0, "Zoë", ""},
		{"message_id\na\n", "--encoding ansi", 2, "", "such as windows-1252"},
	})
}

func TestImportReadsTablesAsToolsPrintThem(t *testing.T) {
	t.Parallel()
	wantImports(t, []importCase{
		{" message_id | n\n------------+---\n a          | 1\n b          | 2\n(2 rows)\n", "", 0, "a, b", ""},
		{"+------------+\n| message_id |\n+------------+\n| a          |\n+------------+\n1 row in set (0.001 sec)\n", "", 0, "a", ""},
		{"message_id\tbody\na\t{\"n\": 1}\n", "", 2, "", "line 2: a value contains a quote"},
		{"Message ID,n\na,1\nMessage ID,n\nb,2\n", "", 0, "a, b", ""},
		{"Inbox, March\n\nn, message_id\n1, a\n,\n\n2, \"b\"\n", "", 0, "a, b", ""},
		{"key;message_id\n\nmessage_id;\"a, b, c\";ok\na;;1\n", "--done-column ok --done-value 1", 0, "a", ""},
		{"message_id\tname\na\t\x00\n", "", 0, "a", ""},
		{strings.Repeat("message_id\na\n", 400) + strings.Repeat("\x00", 512), "", 2, "", "a NUL byte"},
		{"a\nb\n", "", 2, "", "add --columns"},
		{"a,1\nb\n", "--columns message_id", 0, "a,1, b", ""},
		{"_id\na\n", "--id-column id", 2, "", `no column "id"`},
		{"message_id,n\na,\"1\nb,2\n", "", 2, "", "line 2: a quote is not closed"},
		{`["a", 12345678901234567890]`, "", 0, "12345678901234567890, a", ""},
		{"[{\"message_id\": \"a\"}]\n[{\"Message_ID\": \"b\"}]\n", "", 0, "a, b", ""},
		{`{"inbox": [{"message_id": "a"}, {"message_id": "b"}]}`, "", 0, "a, b", ""},
		{`{"lines": [{"n": 1}], "message_id": "a"}`, "", 0, "a", ""},
		{`[["a", 1]]`, "", 2, "", "the row is an array"},
		{`{"message_id": "a", "MESSAGE_ID": "b"}`, "", 2, "", "twice"},
		{`[{"message_id": "a"}`, "", 2, "", "Is the file complete?"},
		{`[{"message_id": "a`, "", 2, "", "ends too early"},
		{"message_id\na\nb\na\n", "--dry-run --batch 1", 0, "", "2 new, 1 claimed before"},
	})
}

// repeated is a text over and over again.
type repeated string

func (r repeated) Read(p []byte) (int, error) {
	return copy(p, strings.Repeat(string(r), len(p)/len(r))), nil
}

func TestImportHasLimits(t *testing.T) {
	t.Parallel()
	var names strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&names, ",c%d", i)
	}
	large := strings.Repeat("x,", 1<<20)
	wantImports(t, []importCase{
		{"message_id,body\na,\"" + large + "\"\n", "", 0, "a", ""},
		{`{"body": "` + large + `", "message_id": "a"}`, "", 0, "a", ""},
		{"message_id\n\"" + large + "\"\n", "", 2, "", "limit of 64 KiB"},
		{`{"` + large + `": 1}`, "", 2, "", "limit of 1024 bytes"},
		{"message_id" + names.String() + "\na\n", "", 2, "", "limit of 1000"},
	})
	s := newShop(t)
	for _, begin := range []string{"id,body\na,\"", `{"id": "a", "body": "`} {
		file := &io.LimitedReader{R: repeated("x"), N: 80 << 20}
		r := call(t, io.MultiReader(strings.NewReader(begin), file), strings.Fields("import --file - --id-column id --consumer inventory --reason x --database "+s.url)...)
		if r.status != 2 || !strings.Contains(r.stderr, "limit of 64 MiB") || file.N == 0 {
			t.Errorf("%q: exit status %d, %d bytes were not read", begin, r.status, file.N)
		}
	}
}
