# note the versions before an upgrade
set -e
@end@
@free@
mkdir -p @record@
chmod 700 @dir@
cd @record@
[ ! -e begun ] || rm -f begun
cat >input
sed -n 1p input >record.json
sed 1,2d input >wanted
sync record.json
sed -n 2p input >@current@
rm input
