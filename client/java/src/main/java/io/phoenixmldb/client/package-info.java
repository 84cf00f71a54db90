/**
 * A blocking client for PhoenixmlDb Cluster. Start with {@link io.phoenixmldb.client.PhoenixmlClient}.
 *
 * <p>Any call to the cluster can throw {@link io.phoenixmldb.client.PhoenixmlException}. Arguments must not be null
 * unless stated otherwise. Options are immutable: each of their methods returns a changed copy.
 */
package io.phoenixmldb.client;
