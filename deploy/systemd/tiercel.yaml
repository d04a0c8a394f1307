# Settings of this node. 'tiercel config example' explains all of them; 'systemctl restart tiercel' applies changes.
#
# Without "join", the first start creates a single-node store that only this machine can reach.
# For a cluster, follow /usr/share/doc/tiercel/operations/install.md BEFORE the first start.

# Another directory must also be made writable for the service: see 'systemctl cat tiercel'.
data-dir: /var/lib/tiercel

# For encryption at rest: the same file on every node, with owner root:tiercel and mode 0640.
#keyring: /etc/tiercel/keyring.yaml
