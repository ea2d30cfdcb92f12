# look into a directory
if [ ! -e "$1" ] && [ ! -L "$1" ]; then
	above=${1%/*}
	while [ -n "$above" ] && [ ! -e "$above" ]; do above=${above%/*}; done
	if [ -d "$above/" ] && [ -w "$above/" ]; then echo missing; else echo sealed; fi
elif [ ! -d "$1" ]; then echo other
elif [ -n "$({ find "$1/" -xdev ! -type d || echo unreadable; } | head -n 1)" ]; then echo files
elif [ -n "$(ls -A "$1/")" ]; then echo folders
else echo empty; fi
