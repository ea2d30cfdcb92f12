package fleet

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/app/journal"
)

const (
	// maxOfTask is how many bytes are shown of what a task's commands wrote on a host. All hosts share maxOfRun.
	maxOfTask, maxOfRun = 16 << 10, 1 << 20
	// stampLength is that of the time and the space before each line of a log.
	stampLength = len("15:04:05.000 ")
)

// HostOutput is what commands wrote on a host. Omitted counts earlier tasks, for which there is no room.
type HostOutput struct {
	Host    string
	Tasks   []TaskOutput
	Omitted int
}

// TaskOutput is the end of what the commands of a task wrote. Cut says that the log has more.
type TaskOutput struct {
	Task, Text string
	Cut        bool
}

// commandOutputs picks the output of commands from the logs of a run. It reads each byte once, however often it is asked.
type commandOutputs struct {
	mu     sync.Mutex
	byHost map[string]*logScan
}

// logScan is what has been found in a log so far.
type logScan struct {
	next    int64  // where the first unread line begins
	task    string // that was named last: output belongs to it
	tasks   []taskTail
	omitted int
}

type taskTail struct {
	task string
	text []byte
	cut  bool
}

func (c *commandOutputs) read(logs []HostLog, runbook string, file func(host string) string) ([]HostOutput, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []HostOutput
	scans, room := make(map[string]*logScan, len(logs)), maxOfRun/max(len(logs), 1)
	for _, log := range logs {
		s := c.byHost[log.Host]
		if s == nil || s.next > log.Size { // logs are cut when the disk is full
			s = &logScan{}
		}
		if scans[log.Host] = s; s.next < log.Size {
			if err := s.readOn(file(log.Host), log.Size, runbook); err != nil {
				return nil, err
			}
		}
		if s.fit(room); len(s.tasks) > 0 {
			all = append(all, s.output(log.Host))
		}
	}
	c.byHost = scans
	return all, nil
}

// readOn takes in the whole lines up to an offset.
func (s *logScan) readOn(path string, to int64, runbook string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	lines := bufio.NewReader(io.NewSectionReader(file, s.next, to-s.next))
	for {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		s.next += int64(len(line))
		s.add(line, runbook)
	}
}

func (s *logScan) add(line, runbook string) {
	if len(line) <= stampLength || line[2] != ':' || line[stampLength-1] != ' ' { // a further line of a script or an error
		return
	}
	text := line[stampLength:]
	if rest, ok := strings.CutPrefix(text, runbook+"/"); ok {
		s.task, _, _ = strings.Cut(rest, ": ")
	}
	if !strings.HasPrefix(text, "| ") && !strings.HasPrefix(text, "! ") {
		return
	}
	i := len(s.tasks) - 1
	if i < 0 || s.tasks[i].task != s.task {
		i = slices.IndexFunc(s.tasks, func(t taskTail) bool { return t.task == s.task })
	}
	if i < 0 {
		s.tasks = slices.DeleteFunc(s.tasks, func(t taskTail) bool { return t.task == s.task+journal.InPlan })
		s.fit(maxOfRun)
		i, s.tasks = len(s.tasks), append(s.tasks, taskTail{task: s.task})
	}
	t := &s.tasks[i]
	if t.text = append(t.text, text[2:]...); len(t.text) > 2*maxOfTask { // not at every line: it copies
		t.keep(maxOfTask)
	}
}

// keep cuts the text to its last bytes, from the start of a line if there is one.
func (t *taskTail) keep(size int) {
	if len(t.text) > size {
		end := t.text[len(t.text)-size-1:]
		t.text, t.cut = bytes.Clone(end[firstBreak(end):]), true
	}
}

// fit drops the earliest tasks for which there is no room.
func (s *logScan) fit(room int) {
	each := min(room, maxOfTask)
	for i := len(s.tasks) - 1; i >= 0; i-- {
		s.tasks[i].keep(each)
		if room -= len(s.tasks[i].text); room < 0 && i < len(s.tasks)-1 {
			s.tasks, s.omitted = slices.Delete(s.tasks, 0, i+1), s.omitted+i+1
			return
		}
	}
}

func (s *logScan) output(host string) HostOutput {
	out := HostOutput{Host: host, Omitted: s.omitted}
	for _, t := range s.tasks {
		text := strings.ToValidUTF8(strings.TrimSuffix(string(t.text), "\n"), "\uFFFD")
		out.Tasks = append(out.Tasks, TaskOutput{Task: t.task, Text: text, Cut: t.cut})
	}
	return out
}
