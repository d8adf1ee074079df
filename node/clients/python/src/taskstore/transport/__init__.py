"""HTTP/1.1 transport: connection settings, authentication, pooling, retries and failover."""
