# The image of every pod's sandbox.
FROM scratch AS catatonit
COPY catatonit /catatonit
USER 65535:65535
ENTRYPOINT ["/catatonit", "-P"]
