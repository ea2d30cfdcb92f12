package guest

import (
	"context"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

var socatToAgent = regexp.MustCompile(
	`^-t ?([0-9.]+) - UNIX-CONNECT:(?:/var)?/run/qemu-server/(\d+)\.qga,shut-none(?:,readbytes=(\d+))?$`)

// socat sends a ping to a VM's agent. QEMU accepts the connection whether or not an agent listens, and never closes it.
func (h *Host) socat(ctx context.Context, p *machine.Proc) int {
	words := socatToAgent.FindStringSubmatch(strings.Join(p.Args(), " "))
	request, _ := io.ReadAll(p.Stdin) // half a request is no ping
	if words == nil || !strings.Contains(string(request), `"guest-ping"`) {
		return p.Fail(1, "anything but a ping to a guest agent is not simulated")
	}
	patience, _ := time.ParseDuration(words[1] + "s")
	id, _ := strconv.Atoi(words[2])
	enough, _ := strconv.Atoi(words[3])
	i := h.instanceOf(id)
	if i == nil || !agentEnabled(i.conf.Values["agent"]) {
		return p.Fail(1, "E connect(5, AF=1 %q, 26): Connection refused", agentSocket(id))
	}
	if h.agentAnswers(id, i.conf) == nil {
		const answer = "{\"return\": {}}\n"
		if enough > 0 && enough <= len(answer) {
			p.Printf("%s", answer[:enough])
			return 0
		}
		p.Printf("%s", answer)
	}
	_ = h.m.Sleep(ctx, patience) // a signal sets the status
	return 0
}
