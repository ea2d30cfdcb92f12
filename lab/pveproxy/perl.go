package pveproxy

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

const ticketCost = 220 * time.Millisecond

// perl interprets no Perl. It recognizes the programs that a client of the API needs.
func (s *Server) perl(ctx context.Context, p *machine.Proc) int {
	args := p.Args()
	script := ""
	if i := slices.Index(args, "-e"); i >= 0 && i+1 < len(args) {
		script = args[i+1]
	}
	switch {
	case strings.HasPrefix(script, "# try requests through pveproxy"):
		return tryEach(p, func(paths []string) string { return s.tryRequests(ctx, p, paths) })
	case strings.HasPrefix(script, "# try the tools"):
		return tryEach(p, func(argv []string) string { return tryTool(ctx, p, argv) })
	case strings.HasPrefix(script, "# send a notification"):
		return perl.Tool(s.notify)(ctx, p)
	case script == "PVE::Notify::read_config()":
		return perl.Tool(s.readNotifyConfig)(ctx, p)
	case strings.Contains(script, "assemble_ticket"):
		return s.printTicket(ctx, p)
	case strings.Contains(script, "load_current_config") && strings.Contains(script, "vm_commandline"):
		return s.opt.ShowCommand(ctx, p)
	case strings.Contains(script, "*PVE::Storage::storage_info") && len(args) > 4: // -e SCRIPT -- ID ARGUMENT…
		_, tool, _ := strings.Cut(script, "use PVE::CLI::")
		tool, _, _ = strings.Cut(tool, ";")
		return p.Run(perl.WithOnlyStorage(ctx, s.node.Name(), args[3]), append([]string{tool}, args[4:]...)...)
	case strings.HasPrefix(script, "BEGIN") && strings.Contains(script, "use PVE::CLI::pvesh"):
		// The module reads @ARGV while it is loaded: with -M it would know none of a path's parameters.
		return s.pveshFromInput(ctx, p)
	case strings.Contains(script, "find_handler"):
		return s.judge(ctx, p)
	}
	return p.Fail(pvetool.ExitNoEntry, "this call is not simulated")
}

// judge validates the calls on standard input, and makes none.
func (s *Server) judge(ctx context.Context, p *machine.Proc) int {
	input, err := io.ReadAll(p.Stdin)
	if err != nil || s.m.Sleep(ctx, pvetool.PerlStart) != nil {
		return pvetool.ExitKilled
	}
	answer, err := s.node.API().Judge(input)
	if err != nil {
		return pvetool.Die(p, pvetool.ExitDie, "unreadable input")
	}
	p.Println(string(answer))
	return 0
}

// printTicket prints a ticket and a CSRF token for root@pam.
func (s *Server) printTicket(ctx context.Context, p *machine.Proc) int {
	if s.m.Sleep(ctx, ticketCost) != nil {
		return pvetool.ExitKilled
	}
	var lines []string
	for _, c := range []credential{ticket, csrfToken} {
		line, err := c.issue(p, s.m.Now())
		if err != nil {
			return pvetool.Die(p, pvetool.ExitDie, "unable to read '%s' - %s", c.keyFile, machine.Reason(err))
		}
		lines = append(lines, line)
	}
	p.Println(strings.Join(lines, "\n"))
	return 0
}

// pveshFromInput is pvesh with its arguments on standard input, separated by NUL, so that no process list shows them.
func (s *Server) pveshFromInput(ctx context.Context, p *machine.Proc) int {
	input, err := io.ReadAll(p.Stdin)
	if err != nil || s.m.Sleep(ctx, pvetool.PerlStart) != nil {
		return pvetool.ExitKilled
	}
	if p.UID != 0 {
		return pvetool.Die(p, pvetool.ExitDie, "please run as root")
	}
	pvesh := *p
	pvesh.Argv = append([]string{"pvesh"}, strings.Split(p.DecodeLocale(strings.TrimSuffix(string(input), "\x00")), "\x00")...)
	if len(pvesh.Argv) > 3 && pvesh.Argv[1] == "--noproxy" {
		pvesh.Argv = slices.Delete(pvesh.Argv, 1, 2)
		below, ofNode := strings.CutPrefix(pvesh.Argv[2], "/nodes/")
		if name, _, _ := strings.Cut(below, "/"); ofNode && name != "localhost" && name != s.node.Name() {
			return pvetool.Die(p, pvetool.ExitDie, "proxy loop detected - aborting")
		}
	}
	if failure := s.opt.Intercept(ctx, pvesh.Argv); failure != nil {
		fmt.Fprintln(p.Stderr, failure.Text)
		return failure.Exit
	}
	if ctx.Err() != nil {
		return pvetool.ExitKilled
	}
	return s.node.API().Shell(ctx, &pvesh)
}
