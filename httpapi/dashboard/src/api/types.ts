// The types of requests and answers, derived from openapi.json.
import type { components, paths } from "../../generated/api";

export const base = "/api/v1/storage";

export type Schema<Name extends keyof components["schemas"]> = components["schemas"][Name];
export type Method = "get" | "put" | "post" | "delete";

type Routes = { [P in keyof paths as P extends `${typeof base}${infer Rest}` ? Rest : never]: paths[P] };
export type Route = keyof Routes;

type Json<T> = T extends { content: { "application/json": infer Body } } ? Body : never;
type Body<T> = T extends { content: infer Content } ? Content[keyof Content] : never;

export type Answer<M extends Method, R extends Route> = Routes[R][M] extends { responses: infer All }
  ? Json<All[keyof All & (200 | 201 | 202)]>
  : never;

export interface Request<M extends Method, R extends Route> {
  /** Replaces the placeholder of the route. */
  id?: string | number;
  query?: Routes[R][M] extends { parameters: { query?: infer Query } } ? Query : never;
  body?: Routes[R][M] extends { requestBody?: infer B } ? Body<B> : never;
  headers?: Record<string, string>;
  tenant?: string;
}
