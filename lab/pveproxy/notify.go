package pveproxy

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// notify is a call of PVE::Notify on a node with the default matcher. It needs pmxcfs, but no quorum. The lab has no mail,
// so the message goes to the journal.
func (s *Server) notify(_ context.Context, p *machine.Proc) int {
	var text struct {
		Subject string `json:"subject"`
		Body    string `json:"body"`
	}
	if json.NewDecoder(p.Stdin).Decode(&text) != nil {
		return pvetool.Die(p, pvetool.ExitDie, "malformed JSON string")
	}
	if !s.m.UnitActive("pve-cluster.service") {
		return perl.WithoutPmxcfs(p)
	}
	const info = 6
	s.m.NotTried("the notification matchers and targets of Proxmox VE")
	s.m.Log(machine.Entry{Ident: "mail-to-root", Priority: info, Text: text.Subject + "\n" + text.Body})
	fmt.Fprintln(p.Stderr, "INFO: notified via target `mail-to-root`")
	return 0
}
