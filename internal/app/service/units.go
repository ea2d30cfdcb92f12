package service

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// specPrefix starts the line of a service that later commands read its settings from.
const specPrefix = "# pxrun: "

const serviceText = `# Written by "pxrun schedule install". Make changes with "systemctl edit %[1]s".
[Unit]
Description=pxrun schedules of %[2]s
Wants=network-online.target
After=network-online.target time-sync.target nss-user-lookup.target remote-fs.target ` + nodeServices + `
StartLimitIntervalSec=0
# Also refuses restarts, such as needrestart's after an upgrade of pxrun, which would interrupt a run.
RefuseManualStart=yes

[Service]
Type=oneshot
%[3]s
TimeoutStartSec=infinity
# A stop hands the runs over to other controllers. SIGTERM would end a ProxyCommand, and with it the connection.
KillSignal=SIGINT
TimeoutStopSec=2h
OOMPolicy=continue
# Keeps pxrun's output and failures, and drops systemd's lines about each tick.
SyslogIdentifier=pxrun
SyslogLevel=notice
LogLevelMax=notice

` + sandboxText + specPrefix + "%[4]s\n"

const sandboxText = `# No ProcSubset: pxrun reads the boot ID, to recognize the node that it runs on.
UMask=0077
CapabilityBoundingSet=
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=read-only
PrivateTmp=yes
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
LockPersonality=yes
MemoryDenyWriteExecute=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallFilter=~@privileged
SystemCallErrorNumber=EPERM

`

const timerText = `# Written by "pxrun schedule install".
[Unit]
Description=pxrun schedules of %s

[Timer]
OnCalendar=*-*-* *:*:00 UTC
AccuracySec=1s

[Install]
WantedBy=timers.target
`

// Unit is a unit file.
type Unit struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Service is the unit that ticks, and holds the runs.
func (s Spec) Service() Unit {
	lines := []string{"User=" + literal(s.User.Name), "ExecStart=" + execLine("", s.tick("--wait")), "ReadWritePaths=" + quote("-"+s.StateDir)}
	for _, name := range slices.Sorted(maps.Keys(s.Credentials)) {
		key := "LoadCredential"
		if s.Credentials[name].Encrypted {
			key += "Encrypted"
		}
		lines = append(lines, key+"="+name+":"+literal(s.Credentials[name].File))
	}
	if s.EnvFile != "" {
		lines = append(lines, "EnvironmentFile="+literal(s.EnvFile))
	}
	settings, err := json.Marshal(s)
	if err != nil {
		panic(err) // only texts and numbers
	}
	return Unit{s.Name + ".service", fmt.Sprintf(serviceText, s.Name, quote(s.Files[0]), strings.Join(lines, "\n"), settings)}
}

// Timer is the unit that starts the service. It counts in UTC, so that it does not rest in the hour that a clock change repeats.
func (s Spec) Timer() Unit { return Unit{s.Name + ".timer", fmt.Sprintf(timerText, quote(s.Files[0]))} }

// parseService reads the settings of a unit that Service made.
func parseService(u Unit) (Spec, bool) {
	_, rest, _ := strings.Cut(u.Text, "\n"+specPrefix)
	line, _, _ := strings.Cut(rest, "\n")
	s := Spec{Name: strings.TrimSuffix(u.Name, ".service")}
	err := json.Unmarshal([]byte(line), &s)
	return s, err == nil && len(s.Files) > 0
}

// execLine is a value for ExecStart. Its colon turns off the expansion of $.
func execLine(prefix string, argv []string) string {
	words := []string{quote(prefix + ":" + argv[0])}
	for _, word := range argv[1:] {
		words = append(words, quote(word))
	}
	return strings.Join(words, " ")
}

func literal(text string) string { return strings.ReplaceAll(text, "%", "%%") }

func quote(word string) string {
	if strings.ContainsAny(word, ` "'\;`) {
		word = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(word) + `"`
	}
	return literal(word)
}
