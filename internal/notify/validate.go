package notify

import "github.com/nicholas-fedor/shoutrrr"

// Validate reports whether the target has an address that can be used. It sends no message.
func (t Target) Validate() error {
	if _, err := shoutrrr.CreateSender(t.URL.Reveal()); err != nil {
		return errInvalidURL // the cause may quote the address
	}
	return nil
}
