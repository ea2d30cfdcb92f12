package machine

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/sourcegraph/conc"
)

// radosQuestion is an argument of the program that asks Ceph through its library.
type radosQuestion struct {
	Name, Keep, Prefix, Key string
	IDs, DumpContents       []string

	status int
	text   string
}

// askCeph stands for that program. It runs ceph for each question, so that faults of that command affect both.
func askCeph(ctx context.Context, p *Proc, seconds string, arguments []string) (exit int) {
	const startup = 300 * time.Millisecond // of Python and the library, before the limits begin
	limit, _ := duration(seconds)
	connectLimit := strconv.Itoa(min(10, int(limit.Seconds())))
	limited, expire := context.WithCancelCause(ctx)
	defer expire(nil)
	defer p.Machine.deadline(startup+limit, func() { expire(SIGKILL) })()
	questions := make([]radosQuestion, len(arguments))
	var threads conc.WaitGroup
	for i, argument := range arguments {
		q := &questions[i]
		_ = json.Unmarshal([]byte(argument), q) // Ceph rejects an empty question
		q.status = 124
		q.text = "no response within " + seconds + " s"
		threads.Go(func() { q.ask(limited, p, connectLimit) })
	}
	threads.Wait()
	for _, q := range questions {
		switch {
		case q.Name != "":
			p.Printf("\n#%s %d\n%s\n", q.Name, q.status, q.text)
		case q.status == 0:
			p.Println(q.text)
		default:
			fmt.Fprintln(p.Stderr, q.text)
			exit = q.status
		}
	}
	return exit
}

func (q *radosQuestion) ask(ctx context.Context, p *Proc, connectLimit string) {
	words := strings.Fields(strings.Replace(q.Prefix, "status", "-s", 1) + " " + q.Key)
	last := q.IDs
	if len(last) == 0 {
		last = []string{"-f", "json"}
	}
	child := p.child(slices.Concat([]string{"ceph", "--connect-timeout", connectLimit}, words, q.DumpContents, last))
	child.extra = nil
	for {
		var out, errs bytes.Buffer
		child.Stdout = &out
		child.Stderr = &errs
		status, _ := p.Machine.ExecSignal(ctx, child)
		if ctx.Err() != nil {
			return
		}
		q.status = status
		q.text = strings.TrimSpace(out.String())
		if strings.Contains(errs.String(), "RADOS timed out") {
			q.text = "timed out while connecting to the monitors" // the program gives up before the library does
		} else if status != 0 {
			q.text = strings.Join(strings.Fields(errs.String()), " ")
		} else if keep, err := regexp.Compile(q.Keep); err == nil && q.Keep != "" {
			q.text = strings.Join(keep.FindAllString(q.text, -1), "\n")
		}
		if status != int(syscall.EAGAIN) || q.Prefix != "osd ok-to-stop" || p.Machine.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}
