# make dist && docker build -t kvorum target/packages/image
FROM scratch
COPY kvorum /usr/bin/kvorum
COPY LICENSES /LICENSES
# An empty folder. A new volume takes over its owner.
COPY --chown=65532:65532 data /data
USER 65532:65532

# These replace the server's defaults, and do not count as given: a lone container needs only a password. Its peer port stays
# on loopback until it is given certificates, or a setting that is about other nodes.
ENV PATH=/usr/bin \
    KVORUM_DEFAULT_DATA=/data \
    KVORUM_DEFAULT_LISTEN=*:7379 \
    KVORUM_DEFAULT_ADMIN=*:7380 \
    KVORUM_DEFAULT_PEER=*:7381
VOLUME /data
EXPOSE 7379 7380 7381

# Name the certificates by KVORUM_CERTS, not by the flag: the check needs them too.
HEALTHCHECK --interval=5s --timeout=5s --start-period=5m CMD ["/usr/bin/kvorum", "health"]
ENTRYPOINT ["/usr/bin/kvorum"]
CMD ["server"]
