import { AdminService } from "@admin";
import { Code, ConnectError, createClient, type Interceptor } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-web";
import { InsightService } from "@insight";
import { QueryClient, type UseQueryOptions, useQuery } from "@tanstack/react-query";
import { MessagingService } from "@v2/service";
import { authorization } from "./session";

const asText = (_: string, value: unknown) => (typeof value === "bigint" ? String(value) : value);

export const queries = new QueryClient({
  defaultOptions: {
    queries: {
      refetchInterval: 5000, // only while the tab is visible
      retry: false,
      gcTime: 30_000,
      networkMode: "always", // a laptop without a network still reaches its own server
      queryKeyHashFn: (key) => JSON.stringify(key, asText),
    },
    mutations: { networkMode: "always" },
  },
});

const withLogin: Interceptor = (next) => async (request) => {
  const header = await authorization();
  if (header) request.header.set("authorization", header);
  try {
    return await next(request);
  } catch (error) {
    if (ConnectError.from(error).code === Code.Unauthenticated)
      void queries.invalidateQueries({ queryKey: ["session"] });
    throw error;
  }
};

const transport = createConnectTransport({
  baseUrl: ".",
  useBinaryFormat: true,
  defaultTimeoutMs: 40_000,
  interceptors: [withLogin],
});
export const admin = createClient(AdminService, transport);
export const insight = createClient(InsightService, transport);
export const messaging = createClient(MessagingService, transport);

type Insight = typeof insight;
export type RequestOf<Method extends keyof Insight> = Parameters<Insight[Method]>[0];
type ResponseOf<Method extends keyof Insight> = Awaited<ReturnType<Insight[Method]>>;

/** Options for a query that is not repeated by itself. */
export const once = { refetchInterval: false, refetchOnWindowFocus: false } as const;

/** Calls a method of InsightService now and every five seconds. Components that ask the same share one call. */
export function useInsight<Method extends keyof Insight>(
  method: Method,
  request: RequestOf<Method>,
  options?: Partial<UseQueryOptions<ResponseOf<Method>>>,
) {
  const call = insight[method] as (request: unknown) => Promise<ResponseOf<Method>>;
  return useQuery({ queryKey: [method, request], queryFn: () => call(request), ...options });
}
