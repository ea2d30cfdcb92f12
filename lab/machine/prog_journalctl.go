package machine

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

// journalWriter makes journal lines of what a unit prints.
type journalWriter struct {
	m           *Machine
	unit, ident string
	partial     string
}

func (w *journalWriter) Write(p []byte) (int, error) {
	text := w.partial + string(p)
	for {
		line, rest, ok := strings.Cut(text, "\n")
		if !ok {
			w.partial = text
			return len(p), nil
		}
		w.m.logRecord(record{Entry: Entry{Unit: w.unit, Ident: w.ident, Priority: 6, Text: line}, transport: "stdout"})
		text = rest
	}
}

func runJournalctl(ctx context.Context, p *Proc) int {
	opts, matches, ok := p.getoptOf(withBootOffset(p.Args()), "u:t:n:p:S:U:g:o:b:kfreqxam",
		"unit=u", "identifier=t", "lines=n", "priority=p", "since=S", "until=U", "grep=g", "output=o", "boot=b",
		"dmesg=k", "follow=f", "reverse=r", "no-pager", "quiet=q", "output-fields=", "system", "no-hostname", "all=a",
		"utc", "pager-end=e", "flush", "sync", "rotate", "vacuum-time=", "vacuum-size=", "disk-usage", "no-tail",
		"merge=m", "catalog=x", "cursor-file=", "show-cursor", "after-cursor=")
	if !ok {
		return 1
	}
	if opts.has("flush", "sync", "rotate", "vacuum-time", "vacuum-size") {
		return 0
	}
	q, err := p.Machine.journalQuery(opts, matches)
	if err != nil {
		return p.quit(1, "%v", err)
	}
	records := p.Machine.journal.all()
	shown := p.showJournal(q, records)
	if shown == 0 && !q.quiet {
		p.Println("-- No entries --")
	}
	if !opts.has("f") {
		return boolStatus(shown > 0 || !opts.has("g"))
	}
	q.last, q.reverse = allLines, false
	for p.Machine.Sleep(ctx, 500*time.Millisecond) == nil {
		seen := records[len(records)-1].serial
		records = p.Machine.journal.all()
		p.showJournal(q, records[max(0, seen+1-records[0].serial):])
	}
	return 0
}

var bootName = regexp.MustCompile(`^([-+]?\d+|[0-9a-f]{32}|all)$`)

// withBootOffset fills in the optional argument of -b.
func withBootOffset(args []string) []string {
	var out []string
	for i, arg := range args {
		out = append(out, arg)
		named := i+1 < len(args) && bootName.MatchString(args[i+1])
		if (arg == "-b" || arg == "--boot") && !named {
			out = append(out, "0")
		}
	}
	return out
}

func (p *Proc) showJournal(q journalQuery, records []record) int {
	list := lists.Filter(records, q.selects)
	if q.last != allLines && len(list) > q.last {
		list = list[len(list)-q.last:]
	}
	if q.reverse {
		slices.Reverse(list)
	}
	for i, r := range list {
		if i > 0 && !q.quiet && r.boot != list[i-1].boot {
			p.Printf("-- Boot %s --\n", r.boot)
		}
		p.Println(p.journalLine(q, r))
	}
	return len(list)
}

func (p *Proc) journalLine(q journalQuery, r record) string {
	at := r.Time.UTC().Format("Jan 02 15:04:05")
	switch q.output {
	case "cat":
		return r.Text
	case "json":
		return r.json(q.fields)
	case "short-iso":
		at = r.Time.UTC().Format("2006-01-02T15:04:05+00:00")
	case "short-unix":
		at = fmt.Sprintf("%d.%06d", r.Time.Unix(), r.Time.Nanosecond()/1000)
	}
	tag := r.Ident
	if r.PID > 0 {
		tag = fmt.Sprintf("%s[%d]", r.Ident, r.PID)
	}
	return fmt.Sprintf("%s %s %s: %s", at, p.Machine.Name(), tag, r.Text)
}

// json has the named fields, or all. The record's address is always there.
func (r record) json(names []string) string {
	at, uptime := r.Time.UnixMicro(), r.uptime.Microseconds()
	object := map[string]string{
		"__CURSOR":              fmt.Sprintf("s=%s;i=%x;b=%[1]s;m=%[3]x;t=%x;x=0", r.boot, r.serial, uptime, at),
		"__REALTIME_TIMESTAMP":  strconv.FormatInt(at, 10),
		"__MONOTONIC_TIMESTAMP": strconv.FormatInt(uptime, 10),
		"_BOOT_ID":              r.boot,
	}
	if len(names) == 0 {
		names = commonFields
		maps.Copy(object, r.fields)
	}
	for _, name := range names {
		if value := r.field(name); value != "" {
			object[name] = value
		}
	}
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(object) // strings cannot fail
	return strings.TrimSuffix(out.String(), "\n")
}

func runSystemdCat(ctx context.Context, p *Proc) int {
	opts, rest, ok := p.getopt("+t:p:", "identifier=t", "priority=p")
	if !ok {
		return 1
	}
	w := &journalWriter{m: p.Machine, ident: cmp.Or(opts.last("t"), "cat")}
	if len(rest) == 0 {
		content, err := p.ReadInput("-")
		if err != nil {
			return 1
		}
		_, _ = w.Write(append(content, '\n')) // it cannot fail
		return 0
	}
	return p.Spawn(ctx, rest, p.Stdin, w, w)
}
