package pveproxy

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/notification"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// From notification.QueueSince on, a call without a configuration only queues its template's name and its data. The service
// pve-notify-worker renders the message later, and logs the result in its own journal (pve-cluster, Notify.pm).
const (
	queueFolder = "/var/lib/pve-manager/notifications/queue"
	queueDelay  = 5 * time.Second
)

var (
	sendsAtOnce = regexp.MustCompile(`\$config->send\(|PVE::Notify::\w+\(.*, \$config\)`)
	typeField   = regexp.MustCompile(`\btype => '([^']*)'`)
)

const (
	priorityError = 3
	priorityInfo  = 6
)

// readNotifyConfig needs pmxcfs, but no quorum.
func (s *Server) readNotifyConfig(_ context.Context, p *machine.Proc) int {
	if !s.m.UnitActive("pve-cluster.service") {
		return perl.WithoutPmxcfs(p)
	}
	return 0
}

// notify is a call of PVE::Notify. The script's argument names the template, and standard input has the severity and the data.
func (s *Server) notify(ctx context.Context, p *machine.Proc) int {
	args := p.Args()[slices.Index(p.Args(), "-e")+1:]
	if len(args) != 2 {
		return p.Fail(pvetool.ExitNoEntry, "this call is not simulated")
	}
	script := args[0]
	m := notification.Message{Template: args[1], Fields: map[string]string{"hostname": s.node.Name()}}
	if json.NewDecoder(p.Stdin).Decode(&m.Data) != nil {
		return pvetool.Die(p, pvetool.ExitDie, "malformed JSON string")
	}
	m.Severity = m.Data["severity"]
	if kind := typeField.FindStringSubmatch(script); kind != nil {
		m.Fields["type"] = kind[1]
	}
	if code := s.readNotifyConfig(ctx, p); code != 0 {
		return code
	}
	s.m.NotTried("the notification matchers and targets of Proxmox VE")
	err := notification.Verify(s.node, m)
	var log []string
	switch {
	case err != nil:
	case s.node.Release().Has("pve-manager", notification.QueueSince) && !sendsAtOnce.MatchString(script):
		err = s.enqueue(m)
	default:
		log, err = notification.Send(s.node, p.View(), m)
	}
	if err != nil {
		return pvetool.Die(p, pvetool.ExitDie, "%v", err)
	}
	for _, line := range log {
		fmt.Fprintln(p.Stderr, line)
	}
	return 0
}

// enqueue leaves a message to the worker. The worker does not see a template that is gone by then, or that only the caller had mounted.
func (s *Server) enqueue(m notification.Message) error {
	file := fmt.Sprintf("%s/%d.json", queueFolder, s.m.Now().UnixNano())
	stored, _ := json.Marshal(m) // It has only strings.
	if err := s.m.FS.MkdirAll(queueFolder, 0o700); err != nil {
		return err
	}
	if err := s.m.FS.WriteFile(file, stored, 0o600); err != nil {
		return err
	}
	s.m.Work([]string{"pve-notify-worker"}, func(ctx context.Context) {
		if s.m.Sleep(ctx, queueDelay) != nil || s.m.FS.Remove(file) != nil {
			return
		}
		log, err := notification.Send(s.node, s.m.FS.View, m)
		if err != nil {
			log = append(log, "ERROR: "+err.Error())
		}
		for _, line := range log {
			entry := machine.Entry{Ident: "pve-notify-worker", Priority: priorityInfo, Text: strings.TrimPrefix(line, "INFO: ")}
			if text, failed := strings.CutPrefix(line, "ERROR: "); failed {
				entry.Priority, entry.Text = priorityError, text
			}
			s.m.Log(entry)
		}
	})
	return nil
}
