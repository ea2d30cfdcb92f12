package admin

import (
	"context"
	"errors"
	"io/fs"
	"regexp"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/pvetool"
)

var upidFields = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^UPID:([^:/]+):([[:xdigit:]]{8}):([[:xdigit:]]{8,9}):([[:xdigit:]]{8}):([^:/]+):([^:/]*):([^:/]+):$`)
})

// readTaskLog returns the lines of the log of the task in a request's path.
func readTaskLog(r pvetool.Request) ([]string, error) {
	if !upidFields().MatchString(r.Path["upid"]) {
		return nil, pvetool.Invalid("upid", "unable to parse worker upid")
	}
	text, err := r.Proc.View().ReadFile(pvetool.LogPath(r.Path["upid"]))
	if len(text) == 0 {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n"), err
}

// taskStatus is /nodes/{node}/tasks/{upid}/status. A task whose process is gone without a last word has failed.
func taskStatus(_ context.Context, r pvetool.Request) (any, error) {
	_, pid, _ := strings.Cut(strings.TrimPrefix(r.Path["upid"], "UPID:"), ":")
	pid, _, _ = strings.Cut(pid, ":")
	worker, there := r.Proc.Machine.Process(int(hex(pid))) // before the log: a worker writes its last line, then ends
	lines, err := readTaskLog(r)
	if errors.Is(err, fs.ErrNotExist) {
		err = pvetool.Invalid("upid", "no such task")
	}
	if err != nil {
		return nil, err
	}
	f := upidFields().FindStringSubmatch(r.Path["upid"])
	task := pvetool.Object{
		"upid": f[0], "node": f[1], "pid": hex(f[2]), "pstart": hex(f[3]), "starttime": hex(f[4]),
		"type": f[5], "id": f[6], "user": f[7], "status": "stopped",
	}
	status, ended := strings.CutPrefix(strings.Join(lines[max(0, len(lines)-1):], ""), "TASK ")
	switch {
	case ended:
		task["exitstatus"] = strings.TrimPrefix(status, "ERROR: ")
	case there && worker.Started.Milliseconds()/10 == hex(f[3]):
		task["status"] = "running"
	default:
		task["exitstatus"] = "unexpected status"
	}
	return task, nil
}

// taskLog is /nodes/{node}/tasks/{upid}/log.
func taskLog(_ context.Context, r pvetool.Request) (any, error) {
	lines, err := readTaskLog(r)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		lines = []string{"unable to open file - No such file or directory"}
	case err != nil:
		return nil, err
	case len(lines) == 0:
		lines = []string{"no content"}
	}
	limit := 50
	if _, given := r.Options.Values["limit"]; given {
		limit = r.Options.Int("limit")
	}
	page := pvetool.Page{Rows: []pvetool.Object{}, Total: len(lines)}
	for i := r.Options.Int("start"); i < len(lines) && (limit == 0 || len(page.Rows) < limit); i++ {
		page.Rows = append(page.Rows, pvetool.Object{"n": i + 1, "t": lines[i]})
	}
	return page, nil
}
