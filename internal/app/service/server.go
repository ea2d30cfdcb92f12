package service

import (
	"fmt"
	"strings"
)

const serverText = `# Part of the pxrun package. Put options into /etc/default/pxrun-serve, as OPTIONS="...".
[Unit]
Description=pxrun web pages and API
Documentation=man:pxrun-serve(1)
Wants=network-online.target pxrun-runs.service
After=network-online.target time-sync.target nss-user-lookup.target remote-fs.target pxrun-runs.service

[Service]
Type=exec
User=%[1]s
EnvironmentFile=-/etc/default/pxrun-serve
ExecStartPre=+/bin/mkdir -p -m 700 %[4]s %[4]s/tmp
ExecStart=%[2]s serve -i %[3]s --state-dir %[4]s --no-link $OPTIONS
ReadWritePaths=-%[4]s
# A webhook checks commits out there.
ReadWritePaths=-%[3]s
Restart=on-failure
RestartSec=5s
# Invalid options.
RestartPreventExitStatus=3
SyslogIdentifier=pxrun-serve

# Runs outlive the server. That rules out a private /tmp, which systemd deletes when the server stops.
KillMode=process
OOMPolicy=continue
Environment=TMPDIR=%[4]s/tmp

%[5]s[Install]
WantedBy=multi-user.target
`

const runsText = `# Part of the pxrun package. The runs of pxrun-serve.service outlive it, so systemd would end them only after the network
# is gone. This unit stays active when the server stops, and has them hand over at shutdown while they can still reach the cluster.
[Unit]
Description=pxrun runs hand over at shutdown
Documentation=man:pxrun-runs-hand-over(1)
Wants=network-online.target
After=network-online.target nss-user-lookup.target remote-fs.target ` + nodeServices + `

[Service]
Type=oneshot
RemainAfterExit=yes
User=%[1]s
ExecStartPre=+/bin/mkdir -p -m 700 %[3]s
ExecStart=/bin/true
ExecStop=%[2]s runs hand-over --state-dir %[3]s
TimeoutStopSec=3min
ReadWritePaths=-%[3]s
SyslogIdentifier=pxrun-runs

%[4]s`

// PackagedRuns is the unit that PackagedServer pulls in for its runs.
func PackagedRuns() Unit {
	s := Packaged()
	return Unit{"pxrun-runs.service", strings.TrimSpace(fmt.Sprintf(runsText, s.User.Name, s.Program, s.StateDir, sandboxText)) + "\n"}
}

// PackagedServer is the package's unit for "pxrun serve". It has the site, the state folder and the sandbox of Packaged.
func PackagedServer() Unit {
	s, sandbox := Packaged(), strings.Replace(sandboxText, "PrivateTmp=yes\n", "", 1)
	return Unit{"pxrun-serve.service", fmt.Sprintf(serverText, s.User.Name, s.Program, s.Files[0], s.StateDir, sandbox)}
}
