package machine

// NotTried records that something was asked of the machine which the lab cannot simulate, such as "the download of URL".
// The caller goes on as if it had worked; the user is shown the list. what must not contain a secret.
func (m *Machine) NotTried(what string) {
	if m.opt.NotTried != nil {
		m.opt.NotTried(what)
	}
}
