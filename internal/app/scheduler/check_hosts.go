package scheduler

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/iter"
)

// This part of `pxrun schedule check` verifies that an unattended run can log in to the hosts and use the board.

const loginWithin = 15 * time.Second

func (s *Scheduler) checkLogin(ctx context.Context, h inventory.Host) Finding {
	subject := "host " + h.Name
	var r transport.Result
	conn, err := s.net.Open(ctx, h)
	if err == nil {
		r, err = conn.Run(ctx, transport.Command{Script: "id -u", Timeout: loginWithin})
		_ = conn.Close() // it has only read
	}
	uid := strings.TrimSpace(string(r.Stdout))
	switch {
	case s.isAcceptedOffline(h, err):
		return passed(subject, "the host is unreachable, and is accepted as offline")
	case err != nil:
		return Finding{CheckFailed, subject, strings.TrimPrefix(err.Error(), h.Name+": "), loginFix(err)}
	case uid != "0" && h.Cluster != "":
		return Finding{CheckFailed, subject, "commands do not run as root", "log in as root, or add a become block to the ssh block"}
	}
	return passed(subject, "host key and login work; commands run with user ID "+uid)
}

func loginFix(err error) string {
	e, ok := errors.AsType[*transport.UnreachableError](err)
	switch {
	case strings.Contains(err.Error(), syscall.EROFS.Error()):
		return "the service cannot accept a new host key: connect to the host once manually as this user, or set host_key"
	case ok && e.Phase == "authenticate":
		return "a timer has no SSH agent and cannot ask for a passphrase. Give this user a key that the host accepts, or use --credential " +
			secret.CredentialSSHKey + "=FILE, or another --user"
	case ok && e.Hint != "":
		return e.Hint
	}
	return "correct the host's ssh block; see docs/guides/ssh.md"
}

func (k checker) checkHosts(names []string) []Finding {
	return iter.Mapper[string, Finding]{MaxGoroutines: checkAtOnce}.Map(names, func(name *string) Finding { return k.logins[*name]() })
}

// checkCluster checks the hosts that keep a board, and the board.
func (k checker) checkCluster(ctx context.Context, cluster string) []Finding {
	st := k.openBoard(cluster)
	defer st.Close()
	names := st.Hosts()
	all := k.checkHosts(names)
	if Failed(all) {
		return all
	}
	subject := "state on " + cmp.Or(cluster, strings.Join(names, ", "))
	if err := st.Check(ctx); err != nil {
		return append(all, Finding{CheckFailed, subject, err.Error(),
			"the shared schedule state requires quorum, free space and synchronized clocks; see " + k.command("status")})
	}
	return append(all, passed(subject, "can be read and written; the clocks agree"))
}
