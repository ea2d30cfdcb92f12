package machine

// rsyslogPackage is a daemon that starts and stops. It neither checks its configuration nor sends anything.
func rsyslogPackage() Package {
	return Package{
		Name: "rsyslog", Version: "8.2504.0-1", Section: "admin", Origin: "Debian:13.2/stable",
		Description: "reliable system and kernel logging daemon",
		Files:       map[string]string{"/etc/rsyslog.conf": "$IncludeConfig /etc/rsyslog.d/*.conf\n"},
		Programs:    map[string]Program{"/usr/sbin/rsyslogd": Omitted},
		Units: []Unit{
			{Name: "rsyslog.service", Description: "System Logging Service", Enabled: true, Command: "/usr/sbin/rsyslogd -n -iNONE"},
		},
	}
}
