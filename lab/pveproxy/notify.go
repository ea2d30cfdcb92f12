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
	"github.com/pxrun/pxrun/lab/pvetool"
)

// From pve-manager 9.2.32 on, a call without a configuration only queues its template's name and its data. The service
// pve-notify-worker renders the message later, and logs the result in its own journal (pve-cluster, Notify.pm).
const (
	queueSince  = "9.2.32"
	queueFolder = "/var/lib/pve-manager/notifications/queue"
	queueDelay  = 5 * time.Second
)

var sendsAtOnce = regexp.MustCompile(`\$config->send\(|PVE::Notify::\w+\(.*, \$config\)`)

const (
	priorityError = 3
	priorityInfo  = 6
	confirmation  = "notified via target `mail-to-root`"
)

type message struct {
	Subject string `json:"subject"`
	Body    string `json:"body"`
}

// notify is a call of PVE::Notify on a node with the default matcher. It needs pmxcfs, but no quorum.
func (s *Server) notify(_ context.Context, p *machine.Proc) int {
	var text message
	if json.NewDecoder(p.Stdin).Decode(&text) != nil {
		return pvetool.Die(p, pvetool.ExitDie, "malformed JSON string")
	}
	if !s.m.UnitActive("pve-cluster.service") {
		return perl.WithoutPmxcfs(p)
	}
	s.m.NotTried("the notification matchers and targets of Proxmox VE")
	script := p.Args()[slices.Index(p.Args(), "-e")+1]
	if s.node.Release().Has("pve-manager", queueSince) && !sendsAtOnce.MatchString(script) {
		if err := s.enqueue(text, !strings.Contains(script, "File::Temp")); err != nil {
			return pvetool.Die(p, pvetool.ExitDie, err.Error())
		}
		return 0
	}
	s.deliver(text)
	fmt.Fprintln(p.Stderr, "INFO: "+confirmation)
	return 0
}

// deliver writes to the journal, because the lab has no mail.
func (s *Server) deliver(text message) {
	s.m.Log(machine.Entry{Ident: "mail-to-root", Priority: priorityInfo, Text: text.Subject + "\n" + text.Body})
}

// enqueue leaves a message to the worker. A temporary template is gone when the worker needs it.
func (s *Server) enqueue(text message, templateStays bool) error {
	file := fmt.Sprintf("%s/%d.json", queueFolder, s.m.Now().UnixNano())
	stored, _ := json.Marshal(text) // It has only strings.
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
		result := machine.Entry{Ident: "pve-notify-worker", Priority: priorityError, Text: "could not notify via target `mail-to-root`: no template"}
		if templateStays {
			s.deliver(text)
			result.Priority, result.Text = priorityInfo, confirmation
		}
		s.m.Log(result)
	})
	return nil
}
