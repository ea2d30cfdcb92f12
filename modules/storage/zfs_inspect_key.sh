# inspect a key file
[ -e "$1" ] || { echo "does not exist"; exit; }
[ -f "$1" ] || exit 0
length=$(head -n 1 "$1" | tr -d '\n' | wc -c)
case $2 in
raw) [ "$(wc -c <"$1")" -eq 32 ] || echo "does not have 32 bytes" ;;
hex) head -n 1 "$1" | grep -qxE '[0-9a-fA-F]{64}' || echo "does not have 64 hexadecimal digits" ;;
*) [ "$length" -ge 8 ] && [ "$length" -le 512 ] || echo "does not have 8 to 512 characters" ;;
esac
